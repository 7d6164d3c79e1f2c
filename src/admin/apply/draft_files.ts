/**
 * Collects the files that accompany a draft. They come from the nodes, unless `--files` or
 * `--revision` provides them. A file leaves its node only if another node needs it.
 */
import { join, resolve } from "node:path";
import { hasErrorCode } from "../../base/errors.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { newKeyFileText } from "../../config/secrets/key_file.ts";
import type { NamedFile } from "../../resource/host/named_files.ts";
import { digestIn, type Revision, type RevisionFile } from "../../revisions/revision.ts";
import { checkAmong } from "../remote/copy.ts";
import type { FileTransfer } from "../remote/messages.ts";
import { readForTransfer } from "../remote/named_files.ts";
import type { Inventory } from "./facts.ts";

/** A file, its receivers, and the node whose present file it is. */
export interface Shipment {
  readonly parcel: FileTransfer;
  readonly nodes: readonly string[];
  readonly from?: string;
}

/** Where the files can come from. */
export interface Sources {
  readonly inventories: readonly Inventory[];
  /** A data node never receives a script from one of these, unless the command runs on it. */
  readonly witnesses: readonly string[];
  /** The node on which the command runs. */
  readonly local: string | undefined;
  /** A local directory that has files under the paths that they have on the nodes. */
  readonly directory: string | undefined;
  readonly revision: Revision | undefined;
  /** Selects the scripts of the revision that replace existing files. The default is all. */
  readonly restores?: ((path: string) => boolean) | undefined;
  read(node: string, file: NamedFile, stored?: RevisionFile): Promise<FileTransfer>;
}

/** The files to send. With `isStrict`, `except` must name only files of the configuration. */
export async function draftFiles(
  sources: Sources,
  except: readonly string[],
  isStrict: boolean,
): Promise<Shipment[]> {
  const all = sources.inventories.flatMap(({ files }) => files);
  const files = new Map(all.map(({ digest: _, ...file }) => [file.path, file]));
  const excepted = except.map((path) => resolve(path));
  if (isStrict) checkAmong("--except", excepted, [...files.keys()]);
  const shipments: Shipment[] = [];
  for (const file of files.values().filter(({ path }) => !excepted.includes(path))) {
    shipments.push(
      ...await fromDirectory(sources, file) ?? await fromRevision(sources, file) ??
        await fromNode(sources, file),
    );
  }
  return shipments;
}

async function fromDirectory({ directory }: Sources, file: NamedFile): Promise<Shipment[] | null> {
  const path = directory && join(directory, file.path);
  // The transfer reports a file that is inaccessible. The node's old file must not take its place.
  const isMissing = (error: unknown) => hasErrorCode(error, "ENOENT", "ENOTDIR");
  if (!path || await Deno.stat(path).then(() => false, isMissing)) return null;
  const read = await readForTransfer({ ...file, path });
  if (typeof read === "string") {
    throw new CommandError(`${path} cannot be copied: ${read}`, EXIT.usage);
  }
  // The owner and the permissions of a checkout mean nothing on a node.
  const { kind, base64, mode } = read;
  const parcel = { path: file.path, kind, base64, folderMode: 0o755 };
  return [{
    parcel: { ...parcel, mode: kind === "script" ? mode & 0o755 : 0o600 },
    nodes: file.nodes,
  }];
}

/** Each node gets its own copy back, because a script may differ between the nodes on purpose. */
async function fromRevision(sources: Sources, file: NamedFile): Promise<Shipment[] | null> {
  const { inventories, revision, read } = sources;
  const copies = inventories.flatMap(({ node, revisions }) => {
    const stored = revisions.find((it) =>
      it.number === revision?.number && it.hash === revision.hash
    )
      ?.files.find(({ path, isStored }) => path === file.path && isStored);
    return stored === undefined ? [] : [{ node, stored }];
  });
  if (copies.length === 0) return null;
  const shipments: Shipment[] = [];
  for (const { node, files } of receiversOf(sources, file)) {
    const exists = files.some(({ path, digest }) => path === file.path && digest);
    if (exists && sources.restores?.(file.path) === false) continue;
    const copy = copies.find((each) => each.node === node) ??
      copies.find((each) => isTrusted(sources, each.node));
    if (copy) shipments.push({ parcel: await read(copy.node, file, copy.stored), nodes: [node] });
  }
  return shipments;
}

function isTrusted({ local, witnesses }: Sources, node: string): boolean {
  return node === local || !witnesses.includes(node);
}

/** A node does not list a file that belongs to one of its packages. */
function receiversOf({ inventories }: Sources, { path, nodes }: NamedFile): Inventory[] {
  return inventories.filter(({ node, files }) =>
    nodes.includes(node) && files.some((each) => each.path === path)
  );
}

async function fromNode(sources: Sources, file: NamedFile): Promise<Shipment[]> {
  const { inventories, local, read } = sources;
  const { path, kind } = file;
  const digestOn = ({ files }: Inventory) => files.find((each) => each.path === path)?.digest;
  const isRecorded = (it: Inventory) => digestOn(it) === digestIn(it.revisions[0], path);
  // An edit on the local node belongs to the draft. An edit on another node is a conflict.
  const ranks = (it: Inventory) =>
    [
      kind === "key" ? it.hasVoted : file.nodes.includes(it.node),
      kind !== "key" && it.node === local && !isRecorded(it),
      it.revisions[0]?.number ?? 0,
      isRecorded(it),
    ].map(Number);
  const maySupply = ({ node }: Inventory) =>
    kind === "key" || isTrusted(sources, node) ||
    file.nodes.every((it) => sources.witnesses.includes(it));
  const [source] = inventories.filter(digestOn).filter(maySupply).sort((one, other) =>
    ranks(other).map((rank, index) => rank - ranks(one)[index]!).find(Boolean) ?? 0
  );
  if (source === undefined) return kind === "key" ? [newKey(inventories, file)] : [];
  const nodes = receiversOf(sources, file).filter((it) => digestOn(it) !== digestOn(source))
    // The key files of the members differ during a rotation.
    .filter((it) => kind !== "key" || !digestOn(it) || !it.hasVoted).map(({ node }) => node);
  if (nodes.length === 0) return [];
  return [{ parcel: await read(source.node, file), nodes, from: source.node }];
}

function newKey(inventories: readonly Inventory[], { path, kind, nodes }: NamedFile): Shipment {
  if (inventories.some(({ hasVoted }) => hasVoted)) {
    throw new CommandError(
      `no node has the key file ${path}. Correct key_file, or put the cluster key there on one node`,
    );
  }
  const base64 = new TextEncoder().encode(newKeyFileText()).toBase64();
  return { parcel: { path, kind, base64, mode: 0o600, folderMode: 0o755 }, nodes };
}
