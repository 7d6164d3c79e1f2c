/** Restores a backup to a new file, or into the volume of a stopped group. */
import { dirname } from "node:path";
import type { Manifest } from "../../backup/manifest.ts";
import { RANGE_BYTES } from "../../backup/patch.ts";
import type { Repository } from "../../backup/repository.ts";
import { damagedRanges, restore } from "../../backup/transfer.ts";
import type { StatusDocument } from "../../status/types.ts";
import { askAgent } from "../base/ask_agent.ts";
import { CommandError } from "../base/exit.ts";
import { printError } from "../base/output.ts";
import { confirm } from "../operate/by_hand.ts";
import { servedHere, type Subject, tell, timeOf } from "../snapshot/inventory.ts";
import { progressOf } from "./place.ts";
import { openFile, openMarkedVolume, type Target } from "./restore_target.ts";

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

/** Restores the intact ranges of a backup to a file. It then throws if any range was left out. */
export async function salvageToFile(
  repository: Repository,
  manifest: Manifest,
  path: string,
): Promise<void> {
  const { size } = manifest.head.snapshot;
  const damaged = await damagedRanges(repository, manifest, progressOf(size));
  for (const offset of damaged) manifest.set(offset, []);
  await restoreToFile(repository, manifest, path);
  if (damaged.length === 0) return;
  throw new CommandError([
    `${path} is INCOMPLETE. These bytes are damaged in the backup, and were replaced with zeroes:`,
    ...damaged.map((offset) => `${offset} to ${Math.min(size, offset + RANGE_BYTES) - 1}`),
  ].join("\n"));
}

/** Throws unless the backup can be written to the volume, and the administrator agrees. */
export async function approveRestore(
  manifest: Manifest,
  subject: Subject,
  { id, yes }: { readonly id: number; readonly yes: boolean },
): Promise<void> {
  const { config, volume: { name } } = subject;
  const { snapshot } = manifest.head;
  const before = await servedHere(subject);
  const status = await askAgent(config.paths.runtime, "GET", "/v1/status") as StatusDocument;
  if (snapshot.size > (status.volumes.find((each) => each.name === name)?.size ?? 0)) {
    throw new CommandError(`backup ${id} has ${snapshot.size} bytes. Enlarge volume ${name} first`);
  }
  if (before.group.state === "running") {
    const group = before.group.name;
    throw new CommandError(`group ${group} is not stopped. Run "bascule stop ${group}" first`);
  }
  confirm(`OVERWRITE volume ${name} with backup ${id} of ${timeOf(snapshot)}?`, yes);
}

/** The volume is marked as in a rollback, so that its group cannot start before the end. */
export async function restoreToVolume(
  repository: Repository,
  manifest: Manifest,
  subject: Subject,
  id: number,
): Promise<void> {
  const { name } = subject.volume;
  const { size } = manifest.head.snapshot;
  printError(`Checking backup ${id} before volume ${name} is overwritten`);
  if ((await damagedRanges(repository, manifest, progressOf(size))).length > 0) {
    throw new CommandError(
      `backup ${id} is damaged, so volume ${name} was not changed. "bascule backup verify ` +
        `${name}" lists the affected backups`,
    );
  }
  await tell(subject, "restore", String(id));
  await fill(repository, manifest, await openMarkedVolume(subject, id));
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
