/** Carries out the steps that write to a disk. Each one inspects the disk again first. */
import type { Config, VolumeConfig } from "../../../config/types.ts";
import { bind } from "../../../disk/binding.ts";
import { lockDisk, releaseDisk, setFileSize } from "../../../disk/disk.ts";
import { BLANK_CHECK_BYTES } from "../../../disk/disk_content.ts";
import { requestReplacement } from "../../../disk/replacement.ts";
import { createStore } from "../../../disk/store_file.ts";
import { createReplica, makeIfMissing } from "../../../disk/volume_create.ts";
import { examineReplica } from "../../../disk/wrong_disk.ts";
import { syncFolderOf } from "../../../os/disk/durable_file.ts";
import { writeAllSync } from "../../../os/write_all.ts";
import { CommandError } from "../../../base/exit.ts";
import { offsiteImageAt } from "../../../backup/offsite/adoption.ts";
import type { DiskAction } from "../steps.ts";
import { digestOf, type FormatMark, inspectReplica } from "./disk_facts.ts";
import { dissolveReplica } from "./dissolution.ts";
import { makeFileSystem, typeOf } from "./file_system.ts";
import { makeStateDirectory, remember } from "./memory.ts";
import { readRecord, uuidOf, writeRecord } from "./copy_record.ts";
import { runRestore } from "../../../backup/jobs/restore.ts";
import type { Interactive } from "../../../base/terminal.ts";
import type { ConfigSelection } from "../../../config/selection.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import type { NodeFile } from "../../../revisions/store.ts";
import type { ChosenBackup } from "../facts.ts";

/** What a disk must hold, or how its replica must have been used, for each step. */
const REQUIRED: Readonly<Record<DiskAction, readonly string[]>> = {
  "create-replica": ["nothing"],
  "format": ["nothing", "untouched"],
  "unformat": ["formatted"],
  "adopt": ["data", "formatted"],
};

/** Creates a store or a replica on the local node. With `files`, a format prepares a copy instead. */
export async function prepareDisk(
  config: Config,
  volume: VolumeConfig,
  node: string,
  { action, files }: { readonly action: "create-store" | DiskAction; readonly files?: number },
): Promise<void> {
  const replica = volume.replicas.find((each) => each.node === node)!;
  makeStateDirectory(config);
  if (action === "create-store") return void createStore(volume, replica.store!, false);
  const { disk } = await inspectReplica(config, volume, replica);
  const isPartial = "copy" in disk && disk.copy === "partial";
  if (isPartial && files !== undefined) {
    // The originals are the data until the copy is complete.
    eraseDisk(config, volume, node);
    return await formatForCopy(config, volume, node, files);
  }
  if (isPartial || !REQUIRED[action].includes(disk.holds === "replica" ? disk.use : disk.holds)) {
    throw new CommandError(`${replica.disk} has changed since the plan was made, and was not used`);
  }
  const former = action === "create-replica" ? examineReplica(config, volume, node) : null;
  if (former !== null) return requestReplacement(former, former.superblock, false);
  if (files !== undefined) return await formatForCopy(config, volume, node, files);
  if (action === "format") await format(config, volume, replica.disk);
  // Force only overwrites what this command has itself written to a blank disk.
  const force = action !== "create-replica" && (disk.holds !== "data" || "copy" in disk);
  const keepData = action === "format" || action === "adopt";
  createReplica(volume, node, { keepData, force, offsiteImageAt });
  if (action === "unformat") eraseBeginning(volume, replica.disk);
  if (action === "unformat" && replica.metaDisk !== "internal") bind(replica);
  if (!keepData) remember(config, `format-${volume.name}`, null);
}

/** Restores a backup to a blank disk, and makes that disk the first replica of a new volume. */
export async function restoreDisk(
  { config, node }: NodeFile,
  volume: VolumeConfig,
  { id, set }: ChosenBackup,
  options: ConfigSelection & Interactive,
): Promise<void> {
  const { name, replicas } = volume;
  const replica = replicas.find((each) => each.node === node)!;
  if ((await inspectReplica(config, volume, replica)).disk.holds !== "nothing") {
    throw new CommandError(`${replica.disk} has changed since the plan was made, and was not used`);
  }
  // The mark keeps a later run from adopting a partly restored disk.
  remember(config, `format-${name}`, { disk: replica.disk, digest: null } satisfies FormatMark);
  remember(config, `restore-${name}`, set);
  const isFile = statIfExists(replica.disk)?.isFile;
  const to = isFile ? Deno.realPathSync(replica.disk) : replica.disk;
  if (isFile) Deno.removeSync(to);
  await runRestore({
    ...options,
    volume: name,
    id,
    to,
    group: false,
    salvage: false,
    yes: true,
    isPartOfSet: true,
  }).catch(async (error) => {
    // The administrator may now restore an older backup to this disk, and adopt it.
    if ((await inspectReplica(config, volume, replica)).disk.holds === "nothing") {
      for (const mark of ["format", "restore"] as const) remember(config, `${mark}-${name}`, null);
    }
    throw error;
  });
  // The survey has compared the size of the backup with that of the volume.
  createReplica(volume, node, { keepData: true, force: true, offsiteImageAt });
  remember(config, `format-${name}`, null);
}

/** The disk is left without metadata, so that no agent can serve the copy before its last pass. */
async function formatForCopy(config: Config, volume: VolumeConfig, node: string, files: number) {
  const { disk } = volume.replicas.find((each) => each.node === node)!;
  const [type, earlier] = [typeOf(config, volume.name), readRecord(config, disk) ?? { aside: [] }];
  dissolveReplica(config, volume, node);
  await format(config, volume, disk, files);
  const uuid = uuidOf(disk, type);
  writeRecord(config, disk, { ...earlier, type, size: volume.size, uuid, isComplete: false });
  remember(config, `format-${volume.name}`, null);
}

/** Makes the disk of a dissolved replica blank. */
export function eraseDisk(config: Config, volume: VolumeConfig, node: string): void {
  const { disk } = volume.replicas.find((each) => each.node === node)!;
  if (examineReplica(config, volume, node) !== null) {
    throw new CommandError(`${disk} is a replica, and was not erased`);
  }
  using held = new DisposableStack();
  const { block } = held.adopt(lockDisk(disk, { direct: false }), ({ fd }) => releaseDisk(fd));
  if (block) eraseBeginning(volume, disk);
  else setFileSize(disk, 0);
}

async function format(config: Config, volume: VolumeConfig, disk: string, files = 0) {
  const mark = (value: FormatMark) => remember(config, `format-${volume.name}`, value);
  mark({ disk, digest: null });
  makeIfMissing(disk, []);
  const { isFile, size } = Deno.statSync(disk);
  if (isFile && size < volume.size) setFileSize(disk, volume.size);
  if (isFile) syncFolderOf(disk);
  await makeFileSystem(config, volume, disk, files);
  mark({ disk, digest: digestOf(disk, volume) });
}

function eraseBeginning({ size }: VolumeConfig, disk: string): void {
  using file = Deno.openSync(disk, { write: true });
  writeAllSync(file, new Uint8Array(Math.min(size, BLANK_CHECK_BYTES)));
  file.syncSync();
}
