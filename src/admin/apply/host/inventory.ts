/** Lets a run that has only a draft use the scripts, keys and revisions that the nodes have. */
import { CommandError } from "../../../base/exit.ts";
import type { Config } from "../../../config/types.ts";
import { digestOf, type RevisionFile } from "../../../revisions/revision.ts";
import { RevisionStore } from "../../../revisions/store.ts";
import type { NamedFile } from "../../../resource/host/named_files.ts";
import type { FileTransfer } from "../../remote/messages.ts";
import { namedFiles, readForTransfer, requireTrusted } from "../../remote/named_files.ts";
import type { Inventory } from "../facts.ts";
import { hasVoted } from "./memory.ts";

/** Lists the files of a configuration that are copied between nodes, without their content. */
export async function takeInventory(config: Config, node: string): Promise<Inventory> {
  const files = [];
  for (const file of await namedFiles(config)) {
    if (file.kind === "configuration") continue;
    const parcel = await readForTransfer(file);
    const digest = typeof parcel === "string"
      ? null
      : digestOf(Uint8Array.fromBase64(parcel.base64));
    files.push({ ...file, digest });
  }
  const revisions = await new RevisionStore(config.paths.state).list();
  return { node, files, revisions, hasVoted: hasVoted(config) };
}

/** Reads a file for another node. With `stored`, it has the content of an earlier revision. */
export async function readParcel(
  state: string,
  file: NamedFile,
  stored?: RevisionFile,
): Promise<FileTransfer> {
  const { path, kind } = file;
  if (stored === undefined) {
    requireTrusted(path);
    const parcel = await readForTransfer(file);
    if (typeof parcel !== "string") return parcel;
    throw new CommandError(`${path} cannot be copied: ${parcel}`);
  }
  const content = await new RevisionStore(state).script(stored.digest);
  if (content === null) throw new CommandError(`the stored copy of ${path} is missing or damaged`);
  return { path, kind, base64: content.toBase64(), mode: stored.mode, folderMode: 0o755 };
}
