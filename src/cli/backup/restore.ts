/** Restores a backup to a new file, to a block device, or into the volume of a stopped group. */
import { dirname, resolve } from "node:path";
import type { Manifest } from "../../backup/manifest.ts";
import { RANGE_BYTES } from "../../backup/patch.ts";
import type { Repository } from "../../backup/repository.ts";
import { damagedRanges, restorable, restore } from "../../backup/transfer.ts";
import type { StatusDocument } from "../../status/types.ts";
import { askAgent } from "../base/ask_agent.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { printError, printLine } from "../base/output.ts";
import { confirm } from "../operate/by_hand.ts";
import { servedHere, type Subject, subjectOf, tell, timeOf } from "../snapshot/inventory.ts";
import { warnIfSuspect } from "./history.ts";
import { type PlaceOptions, progressOf, withRepository } from "./place.ts";
import { claimDevice, deviceAt } from "./restore_device.ts";
import { openFile, openMarkedVolume, type Target } from "./restore_target.ts";

/** The arguments of `backup restore`. */
export interface RestoreOptions extends PlaceOptions {
  readonly id: number;
  readonly to: string | undefined;
  readonly salvage: boolean;
  readonly yes: boolean;
}

/** Runs `backup restore`. */
export async function runRestore(options: RestoreOptions): Promise<number> {
  const { volume, id, to, salvage } = options;
  if (salvage && to === undefined) {
    throw new CommandError("--salvage requires --to FILE", EXIT.usage);
  }
  const isDevice = to !== undefined && deviceAt(to) !== null;
  using held = new DisposableStack();
  const overwrites = to === undefined || isDevice;
  if (overwrites) {
    // The receiver would not keep a session open while the question is unanswered.
    let manifest!: Manifest;
    await withRepository(options, "list", async (repository) => {
      manifest = await repository.manifest(id);
      await warnIfSuspect(repository, options);
    });
    if (to === undefined) await approveRestore(manifest, subjectOf(options), options);
    else held.use(await claimDevice(to, manifest.head.snapshot.size, options));
  }
  return await withRepository(options, "read", async (repository) => {
    const manifest = await (salvage ? repository.manifest(id) : restorable(repository, id));
    const write = isDevice ? restoreToDevice : restoreToFile;
    if (!overwrites) await warnIfSuspect(repository, options);
    else if (!salvage) {
      await refuseDamage(repository, manifest, options);
    }
    if (to === undefined) await restoreToVolume(repository, manifest, subjectOf(options), id);
    else if (salvage) await salvageToFile(repository, manifest, to, write);
    else await write(repository, manifest, to);
    printLine(`volume ${volume}: restored backup ${id}${to === undefined ? "" : ` to ${to}`}`);
  });
}

/** Existing data is overwritten only if the restore can be completed. */
async function refuseDamage(
  repository: Repository,
  manifest: Manifest,
  { volume, id, to = `volume ${volume}` }: RestoreOptions,
): Promise<void> {
  printError(`Checking backup ${id} before ${to} is overwritten`);
  const damaged = await damagedRanges(
    repository,
    manifest,
    progressOf(manifest.head.snapshot.size),
  );
  if (damaged.length === 0) return;
  throw new CommandError(
    `backup ${id} is damaged, so ${to} was not changed. "bascule backup verify ${volume}" lists ` +
      "the affected backups",
  );
}

async function restoreToDevice(
  repository: Repository,
  manifest: Manifest,
  path: string,
): Promise<void> {
  await fill(repository, manifest, await openFile(path));
}

/** The file gets its name only when it is complete. A repetition continues with the partial file. */
async function restoreToFile(
  repository: Repository,
  manifest: Manifest,
  path: string,
): Promise<void> {
  // A mistyped device would become a file in memory.
  if (/^\/dev\/(?!shm\/)/.test(resolve(path))) {
    throw new CommandError(`${path} is not a block device`);
  }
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
  write = restoreToFile,
): Promise<void> {
  const { size } = manifest.head.snapshot;
  const damaged = await damagedRanges(repository, manifest, progressOf(size));
  for (const offset of damaged) manifest.set(offset, []);
  await write(repository, manifest, path);
  if (damaged.length === 0) return;
  throw new CommandError([
    `${path} is INCOMPLETE. These bytes are damaged in the backup, and were replaced with zeroes:`,
    ...damaged.map((offset) => `${offset} to ${Math.min(size, offset + RANGE_BYTES) - 1}`),
  ].join("\n"));
}

/** Throws unless the backup can be written to the volume, and the administrator agrees. */
async function approveRestore(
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
async function restoreToVolume(
  repository: Repository,
  manifest: Manifest,
  subject: Subject,
  id: number,
): Promise<void> {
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
