/**
 * Moves the data of the origin to the disk of a new volume, and back after a failure. The disk becomes
 * a replica only after the last pass, so no agent can serve an incomplete copy.
 */
import { errorMessage } from "../../../../base/errors.ts";
import { CommandError } from "../../../../base/exit.ts";
import { layoutOf, placesOf } from "../../../../config/groups/origin.ts";
import { findVolume } from "../../../../config/selection.ts";
import type { Config } from "../../../../config/types.ts";
import { examineReplica } from "../../../../disk/wrong_disk.ts";
import { namesIn } from "../../../../os/best_effort.ts";
import { inspectReplica } from "../disk_facts.ts";
import { isMounted } from "../plain_system.ts";
import { runProgram } from "../programs.ts";
import { removeCopyGates } from "../start_gates.ts";
import { keptPath, putBack, releaseMountPoint, setAside } from "./aside.ts";
import { directoriesOf, diskOf, openCopies, reused } from "./inspection.ts";
import { PartialTransfer, type Pass, runPass } from "./passes.ts";
import {
  copyStateOf,
  folderOf,
  readRecord,
  recordedDisks,
  removeRecord,
  writeRecord,
} from "../copy_record.ts";
import { awaitUnused } from "./users.ts";

/** Further passes follow while one takes longer than this, because the service has written meanwhile. */
const SHORT_PASS_MS = 3_000;
const MAX_PASSES = 3;
const REPORT_INTERVAL_MS = 3_000;

/** A volume, and the local node as its origin. */
export interface Transfer {
  readonly config: Config;
  readonly node: string;
  readonly volume: string;
}

/** The passes that run beside the service. The sender polls them, so that it can end them at any time. */
export class EarlyCopy {
  readonly #abort = new AbortController();
  readonly #work: Promise<void>;
  #progress: string | null = "listing the files";
  #failure: string | undefined;

  constructor(transfer: Transfer) {
    this.#work = this.#run(transfer).catch((error) => void (this.#failure = errorMessage(error)))
      .finally(() => this.#progress = null);
  }

  /** Returns null at the end. Throws if the copy has failed. */
  progress(): string | null {
    if (this.#failure !== undefined) throw new CommandError(this.#failure);
    return this.#progress;
  }

  /** Returns when the disk is no longer in use. */
  end(): Promise<void> {
    this.#abort.abort();
    return this.#work;
  }

  async #run(transfer: Transfer): Promise<void> {
    const { layout, record, pass } = await requireIncomplete(transfer);
    if (record.aside.length > 0) return;
    const { signal } = this.#abort;
    for (let number = 1, hasSucceeded = false; !signal.aborted; number++) {
      const since = performance.now();
      const directories = directoriesOf(layout).map((it) => ({ ...it, at: it.path }));
      const onProgress = (text: string) => this.#progress = `pass ${number} ${text}`;
      try {
        await runPass("early", { ...pass, directories, onProgress, signal });
        hasSucceeded = true;
        if (number === MAX_PASSES || performance.now() - since < SHORT_PASS_MS) return;
      } catch (error) {
        if (!(error instanceof PartialTransfer)) throw error;
        if (number < MAX_PASSES) continue;
        // Once a pass has copied every file, the cause is a file that was changed while it was read.
        if (hasSucceeded) return;
        throw error;
      }
    }
  }
}

async function requireIncomplete({ config, node, volume }: Transfer) {
  const [disk, settings] = [diskOf(config, volume, node), findVolume(config, volume)];
  const replica = settings.replicas.find((it) => it.node === node)!;
  const { disk: facts } = await inspectReplica(config, settings, replica);
  if (facts.holds === "unusable") throw new CommandError(facts.why);
  if (!("copy" in facts) || facts.copy !== "partial") {
    throw new CommandError(`${disk} has changed since the plan was made, and was not used`);
  }
  const record = readRecord(config, disk)!;
  const pass = { disk, type: record.type, folder: folderOf(config, disk) };
  return { layout: layoutOf(config.groups, volume)!, record, pass };
}

/** The originals are set aside before the last pass, so that no program can change them by their paths. */
export async function finishCopy(transfer: Transfer, show: Pass["onProgress"]): Promise<void> {
  const { layout, record, pass } = await requireIncomplete(transfer);
  const aside = [];
  for (const each of directoriesOf(layout, record.aside)) {
    const earlier = record.aside.find(({ path }) => path === each.path) ??
      { inode: Deno.statSync(each.path).ino!, isMount: await isMounted(each.path) };
    aside.push({ ...earlier, ...each });
  }
  const paths = aside.map(({ path }) => path);
  // The configuration may have lost a directory since an interrupted run.
  for (const each of record.aside.filter(({ path }) => !paths.includes(path))) await putBack(each);
  await awaitUnused(paths.filter((path) => namesIn(path).length > 0));
  const begun = {
    ...record,
    aside,
    layout: placesOf(layout),
    volume: transfer.volume,
    isAdopted: false,
  };
  writeRecord(transfer.config, pass.disk, begun);
  for (const each of aside) await setAside(each);
  await awaitUnused(paths.map(keptPath));
  const directories = aside.map((it) => ({ ...it, at: keptPath(it.path) }));
  await reporting(show, (onProgress) => runPass("last", { ...pass, directories, onProgress }));
  writeRecord(transfer.config, pass.disk, { ...begun, isComplete: true });
}

/**
 * Puts the originals back, with everything that was written to the volume. After an interrupted undo,
 * the configuration no longer has the volume.
 */
export async function returnData(
  { config, node, volume }: Transfer,
  show: Pass["onProgress"],
): Promise<void> {
  const settings = config.volumes.find(({ name }) => name === volume);
  const disk = settings
    ? diskOf(config, volume, node)
    : (await openCopies(config)).find((it) => it.volume === volume && it.isReturnable)?.disk;
  if (disk === undefined) throw new CommandError(`the copy of volume ${volume} cannot be returned`);
  const record = readRecord(config, disk);
  if (record === null) throw new CommandError(`the record of the copy on ${disk} is missing`);
  if (record.isComplete) {
    // Only a replica that is proven to be the newest gets dissolved.
    const isReplica = settings && examineReplica(config, settings, node) !== null;
    if (isReplica || copyStateOf(config, disk) !== "complete") {
      throw new CommandError(`${disk} cannot be copied back, so the originals stay aside`);
    }
    const [flaw] = await reused(record.aside, true);
    if (flaw !== undefined) throw new CommandError(flaw);
    for (const each of record.aside) await setAside(each);
    const { path } = record.layout![0]!;
    const hasRoot = record.aside.some(({ place }) => place === "");
    const directories = [
      ...hasRoot ? [] : [{ path, place: "", at: path }],
      ...record.aside.map((it) => ({ ...it, at: keptPath(it.path) })),
    ];
    if (await isMounted(path)) throw new CommandError(`${path} is still mounted. Unmount it`);
    const pass = { disk, type: record.type, folder: folderOf(config, disk), directories };
    await reporting(show, (onProgress) => runPass("back", { ...pass, onProgress }));
    // The parents of the bind mounts' sources are no data.
    if (!hasRoot) {
      await runProgram("find", path, "-mindepth", "1", "-type", "d", "-empty", "-delete");
    }
    writeRecord(config, disk, { ...record, isComplete: false });
  }
  for (const each of record.aside) await putBack(each);
  writeRecord(config, disk, { ...record, isComplete: false, aside: [] });
}

/** Ends the complete copies of a configuration. Their originals now belong to the administrator. */
export async function forgetCopies(config: Config, node: string): Promise<void> {
  for (
    const { disk } of config.volumes.flatMap((it) => it.replicas).filter((it) => it.node === node)
  ) {
    const record = readRecord(config, disk);
    if (!record?.isComplete) continue;
    for (const { path } of record.aside) await releaseMountPoint(path);
    removeRecord(config, disk);
  }
  await removeUnneededGates(config);
}

/** Removes the gates of the copies, unless the originals of one are still aside. */
export async function removeUnneededGates(config: Config): Promise<void> {
  if (recordedDisks(config).some((disk) => readRecord(config, disk)?.aside.length)) return;
  await removeCopyGates(config);
}

/** The mark is set before a copy becomes a replica, and cleared after the replica was dissolved. */
export function markAdoption({ config, node, volume }: Transfer, isAdopted: boolean): void {
  const disk = diskOf(config, volume, node);
  const record = readRecord(config, disk);
  if (record?.aside.length) writeRecord(config, disk, { ...record, isAdopted });
}

/** A replica may have served, so a later run must not take its disk for an incomplete copy. */
export function disownCopy({ config, node, volume }: Transfer): void {
  const disk = diskOf(config, volume, node);
  const record = readRecord(config, disk);
  if (record?.isComplete !== false) return;
  if (examineReplica(config, findVolume(config, volume), node) === null) return;
  writeRecord(config, disk, { ...record, uuid: null });
}

/** The regular lines also keep the sender waiting. */
async function reporting(
  show: Pass["onProgress"],
  work: (onProgress: Pass["onProgress"]) => Promise<void>,
): Promise<void> {
  let latest = "listing the files";
  const timer = setInterval(() => show(latest), REPORT_INTERVAL_MS);
  await work((text) => latest = text).finally(() => clearInterval(timer));
}
