/** Restores a backup to a new file, to a block device, or into the volume of a stopped group. */
import { dirname, resolve } from "node:path";
import { askStatus } from "../../api/client.ts";
import { spanText } from "../lost.ts";
import type { Manifest } from "../manifest.ts";
import { RANGE_BYTES } from "../patch.ts";
import type { Repository } from "../repository.ts";
import { damagedRanges, restorable, restore } from "../transfer.ts";
import { syncDirectoryInBackground } from "../../os/disk/durable_file.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { servedHere, type Subject, subjectOf, tell, timeOf } from "../../api/snapshots.ts";
import { warnIfSuspect } from "./history.ts";
import {
  concerning,
  type PlaceOptions,
  progressOf,
  withRepositories,
  withRepository,
} from "./place.ts";
import { selectBackups } from "./sets.ts";
import { serviceName } from "../../api/snapshot_sets.ts";
import type { Terminal } from "../../base/terminal.ts";
import { claimDevice, deviceAt } from "./restore_device.ts";
import { markVolume, openFile, openMarkedVolume, type Target } from "./restore_target.ts";

/** The arguments of `backup restore`. */
export interface RestoreOptions extends PlaceOptions {
  readonly id: number;
  readonly to: string | undefined;
  readonly group: boolean;
  readonly salvage: boolean;
  readonly yes: boolean;
  /** The caller restores the backups of the same moment to the other volumes. */
  readonly isPartOfSet?: boolean;
}

/** Runs `backup restore`. Nothing is written until all selected backups are approved and checked. */
export async function runRestore(options: RestoreOptions): Promise<number> {
  const { to, salvage, group } = options;
  if (salvage && (to === undefined || group)) {
    throw new CommandError("--salvage requires --to FILE, and applies to one volume", EXIT.usage);
  }
  if (group && to !== undefined && !(await Deno.stat(to).catch(() => null))?.isDirectory) {
    throw new CommandError("with --group, --to must be an existing directory", EXIT.usage);
  }
  const selected = (options.isPartOfSet ? [options] : await selectBackups(options))
    .map((each) => group && to !== undefined ? { ...each, to: `${to}/${each.volume}.img` } : each);
  using held = new DisposableStack();
  for (const each of selected) await approve(each, held);
  await withRepositories(selected, "read", async (repositories) => {
    const manifests: Manifest[] = [];
    for (const [index, each] of selected.entries()) {
      manifests.push(await concerning(each, checked(repositories[index]!, each)));
    }
    // Mark all volumes as being restored first, so that their group cannot start until all are
    // complete.
    for (const each of to === undefined ? selected : []) await markVolume(subjectOf(each), each.id);
    for (const [index, each] of selected.entries()) {
      await concerning(each, writeBackup(repositories[index]!, manifests[index]!, each));
    }
  });
  return EXIT.done;
}

function overwrites({ to }: RestoreOptions): boolean {
  return to === undefined || deviceAt(to) !== null;
}

async function approve(options: RestoreOptions, held: DisposableStack): Promise<void> {
  const { id, to } = options;
  if (!overwrites(options)) return await refuseExisting(to!);
  // Close the repository before asking for confirmation, because the receiver ends an idle session.
  let manifest!: Manifest;
  await withRepository(options, "list", async (repository) => {
    manifest = await repository.manifest(id);
    await warnIfSuspect(repository, options);
  });
  if (to === undefined) await approveRestore(manifest, subjectOf(options), options);
  else held.use(await claimDevice(to, manifest.head.snapshot.size, options));
}

async function checked(repository: Repository, options: RestoreOptions): Promise<Manifest> {
  const { id, salvage } = options;
  const manifest = await (salvage ? repository.manifest(id) : restorable(repository, id));
  if (!overwrites(options)) await warnIfSuspect(repository, options);
  else if (!salvage) await refuseDamage(repository, manifest, options);
  return manifest;
}

async function writeBackup(
  repository: Repository,
  manifest: Manifest,
  options: RestoreOptions,
): Promise<void> {
  const { volume, id, to, salvage, terminal } = options;
  const write = overwrites(options) ? restoreToDevice : restoreToFile;
  if (to === undefined) await restoreToVolume(repository, manifest, subjectOf(options), options);
  else if (salvage) await salvageToFile(repository, manifest, to, terminal, write);
  else await write(repository, manifest, to, terminal);
  terminal.printLine(
    `volume ${volume}: restored backup ${id}${to === undefined ? "" : ` to ${to}`}`,
  );
}

/** Existing data is overwritten only if the restore can be completed. */
async function refuseDamage(
  repository: Repository,
  manifest: Manifest,
  { volume, id, to = `volume ${volume}`, terminal }: RestoreOptions,
): Promise<void> {
  terminal.printError(`Checking backup ${id} before ${to} is overwritten`);
  const damaged = await damagedRanges(
    repository,
    manifest,
    progressOf(manifest.head.snapshot.size, terminal),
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
  terminal: Terminal,
): Promise<void> {
  await fill(repository, manifest, await openFile(path), terminal);
}

/** The file gets its name only when it is complete. A repetition continues with the partial file. */
async function restoreToFile(
  repository: Repository,
  manifest: Manifest,
  path: string,
  terminal: Terminal,
): Promise<void> {
  // Refuse to create a file in /dev, where a mistyped device name would fill the memory.
  if (/^\/dev\/(?!shm\/)/.test(resolve(path))) {
    throw new CommandError(`${path} is not a block device`);
  }
  await refuseExisting(path);
  const partial = `${path}.bascule-partial`;
  using file = await Deno.open(partial, { write: true, create: true, mode: 0o600 });
  const isBlank = (await file.stat()).size === 0;
  await file.truncate(manifest.head.snapshot.size);
  await fill(repository, manifest, { ...await openFile(partial), isBlank }, terminal);
  await Deno.rename(partial, path);
  await syncDirectoryInBackground(dirname(path));
}

async function refuseExisting(path: string): Promise<void> {
  if (await Deno.lstat(path).catch(() => null) === null) return;
  throw new CommandError(`${path} already exists. Remove it, or choose another name`);
}

/** Restores the intact ranges of a backup to a file. It then throws if any range was left out. */
export async function salvageToFile(
  repository: Repository,
  manifest: Manifest,
  path: string,
  terminal: Terminal,
  write = restoreToFile,
): Promise<void> {
  const { snapshot: { size }, lost = [] } = manifest.head;
  const damaged = await damagedRanges(repository, manifest, progressOf(size, terminal));
  for (const offset of damaged) manifest.set(offset, []);
  await write(repository, manifest, path, terminal);
  const ranges = damaged.map((offset) => ({
    offset,
    length: Math.min(RANGE_BYTES, size - offset),
  }));
  const zeroed = [...ranges, ...lost].sort((one, other) => one.offset - other.offset);
  if (zeroed.length === 0) return;
  throw new CommandError([
    `${path} is INCOMPLETE. These bytes are damaged in the backup, and were replaced with zeroes:`,
    ...zeroed.map(spanText),
  ].join("\n"));
}

/** Throws unless the backup can be written to the volume, and the administrator agrees. */
async function approveRestore(
  manifest: Manifest,
  subject: Subject,
  { id, yes, terminal }: RestoreOptions,
): Promise<void> {
  const { config, volume: { name } } = subject;
  const { snapshot } = manifest.head;
  const before = await servedHere(subject);
  const status = await askStatus(config.paths.runtime);
  if (snapshot.size > (status.volumes.find((each) => each.name === name)?.size ?? 0)) {
    throw new CommandError(`backup ${id} has ${snapshot.size} bytes. Enlarge volume ${name} first`);
  }
  if (before.group.state === "running") {
    const group = serviceName(subject);
    throw new CommandError(`group ${group} is not stopped. Run "bascule stop ${group}" first`);
  }
  terminal.confirm(`OVERWRITE volume ${name} with backup ${id} of ${timeOf(snapshot)}?`, yes);
}

/** Writes the backup to a volume that is marked as being restored, and then removes the mark. */
async function restoreToVolume(
  repository: Repository,
  manifest: Manifest,
  subject: Subject,
  { id, terminal }: RestoreOptions,
): Promise<void> {
  await fill(repository, manifest, await openMarkedVolume(subject, id), terminal);
  await tell(subject, "abandon", String(id));
}

async function fill(
  repository: Repository,
  manifest: Manifest,
  target: Target,
  terminal: Terminal,
): Promise<void> {
  try {
    await restore(repository, manifest, target, progressOf(manifest.head.snapshot.size, terminal));
    await target.flush();
  } finally {
    await target.close();
  }
}
