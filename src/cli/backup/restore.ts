/** Restores a backup to a new file, or into the volume of a stopped group. */
import { dirname } from "node:path";
import { BackupError, type Manifest } from "../../backup/manifest.ts";
import type { Repository } from "../../backup/repository.ts";
import { type Image, restore } from "../../backup/transfer.ts";
import { NbdConnection } from "../../demo/nbd_connection.ts";
import type { StatusDocument } from "../../status/types.ts";
import { askAgent } from "../base/ask_agent.ts";
import { CommandError } from "../base/exit.ts";
import { confirm } from "../operate/by_hand.ts";
import { servedHere, type Subject, tell, timeOf } from "../snapshot/inventory.ts";
import { progressOf } from "./place.ts";

type Target = Image & { flush(): Promise<void>; close(): Promise<void> };

/** The file gets its name only when it is complete. A repetition continues with the partial file. */
export async function restoreToFile(
  repository: Repository,
  manifest: Manifest,
  path: string,
): Promise<void> {
  if (await Deno.lstat(path).catch(() => null) !== null) {
    throw new CommandError(`${path} already exists. Remove it, or choose another name`);
  }
  const partial = `${path}.bascule-partial`;
  using file = await Deno.open(partial, { write: true, create: true, mode: 0o600 });
  await file.truncate(manifest.head.snapshot.size);
  await fill(repository, manifest, await openFile(partial));
  await Deno.rename(partial, path);
  using directory = await Deno.open(dirname(path));
  await directory.sync();
}

/** The volume is marked as in a rollback, so that its group cannot start before the end. */
export async function restoreToVolume(
  repository: Repository,
  manifest: Manifest,
  subject: Subject,
  { id, yes }: { readonly id: number; readonly yes: boolean },
): Promise<void> {
  const { config, volume: { name, export: { path } } } = subject;
  const { snapshot } = manifest.head;
  const before = await servedHere(subject);
  const status = await askAgent(config.paths.runtime, "GET", "/v1/status") as StatusDocument;
  if (snapshot.size > (status.volumes.find((each) => each.name === name)?.size ?? 0)) {
    throw new CommandError(`backup ${id} has ${snapshot.size} bytes. Enlarge volume ${name} first`);
  }
  if (before.device === undefined && !path) {
    throw new CommandError(
      `volume ${name} has neither a device nor an export on a unix socket. Restore the backup ` +
        "with --to FILE, and write that file to the volume with an NBD client",
    );
  }
  confirm(`OVERWRITE volume ${name} with backup ${id} of ${timeOf(snapshot)}?`, yes);
  await tell(subject, "restore", String(id));
  // The device may have changed while the question was open.
  const { device = "" } = await servedHere(subject);
  await fill(
    repository,
    manifest,
    await (path ? NbdConnection.open(path, name) : openFile(device)),
  );
  await tell(subject, "abandon", String(id));
}

async function fill(repository: Repository, manifest: Manifest, target: Target): Promise<void> {
  try {
    await restore(repository, manifest, target, progressOf(manifest.head.snapshot.size));
    await target.flush();
  } finally {
    await target.close();
  }
}

async function openFile(path: string): Promise<Target> {
  const file = await Deno.open(path, { read: true, write: true });
  // The transfers are synchronous, because overlapping calls share the file's position.
  const transfer = (how: "readSync" | "writeSync", offset: number, data: Uint8Array) => {
    file.seekSync(offset, Deno.SeekMode.Start);
    for (let at = 0; at < data.length;) {
      const count = file[how](data.subarray(at));
      if (!count) throw new BackupError(`${path} ends at byte ${offset + at}`);
      at += count;
    }
    return data;
  };
  return {
    read: (offset, length) => Promise.resolve(transfer("readSync", offset, new Uint8Array(length))),
    write: (offset, data) => Promise.resolve(void transfer("writeSync", offset, data)),
    flush: () => file.sync(),
    close: () => Promise.resolve(file.close()),
  };
}
