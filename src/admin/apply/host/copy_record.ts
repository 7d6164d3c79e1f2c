/** What the origin remembers about the copy of its directories on one backing disk. */
import { type StatePath, statePath } from "../../../base/state_entries.ts";
import type { DataDirectory } from "../../../config/groups/origin.ts";
import type { Config } from "../../../config/types.ts";
import { tryReadAt } from "../../../disk/disk_content.ts";
import { namesIn } from "../../../os/best_effort.ts";
import { syncFolderOf, writeFileAtomically } from "../../../os/disk/durable_file.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { readStateStrictly } from "../../../os/disk/read_state.ts";
import type { CopyState } from "../facts.ts";
import { makeStateDirectory } from "./memory.ts";

/** A directory of the origin that is being set aside, or has been. */
export interface Original extends DataDirectory {
  /** Tells the directory from the empty one that takes its place. */
  readonly inode: number;
  /** The directory is the root of a file system, which moves by its line in /etc/fstab. */
  readonly isMount: boolean;
}

/** The record of one disk. */
export interface CopyRecord {
  readonly type: string;
  /** The size of the volume for which the disk was formatted. */
  readonly size: number;
  /** The UUID of the file system, or null if the disk may no longer be overwritten. */
  readonly uuid: string | null;
  /**
   * Before this is set, the originals are the data, and the disk is no replica. Afterwards the disk
   * is the data, and no service may see the originals.
   */
  readonly isComplete: boolean;
  /** Stored before the first directory moves. */
  readonly aside: readonly Original[];
  /** The mounts of the volume at that moment. */
  readonly layout?: readonly DataDirectory[];
  /** The name of the volume at that moment. */
  readonly volume?: string;
  /** The disk has become a replica and was not dissolved, so another replica may be newer. */
  readonly isAdopted?: boolean;
}

/** The offsets of the UUID in the file systems that can receive a copy. */
export const UUID_OFFSETS: Readonly<Record<string, number>> = {
  ext4: 0x468,
  xfs: 32,
  btrfs: 0x10020,
};

/** The folder is named after the disk, so that a copy survives a new name of its volume. */
export function folderOf({ paths }: Config, disk: string): string {
  return `${statePath(paths.state, "apply-copies")}/${encodeURIComponent(disk)}`;
}

/** The disks that have a record, whether or not the configuration has them. */
export function recordedDisks({ paths }: Config): string[] {
  return namesIn(statePath(paths.state, "apply-copies")).map(decodeURIComponent);
}

export function readRecord(config: Config, disk: string): CopyRecord | null {
  const path = `${folderOf(config, disk)}/record.json` as StatePath;
  return readStateStrictly(path, (it) => it as CopyRecord);
}

export function writeRecord(config: Config, disk: string, record: CopyRecord): void {
  const folder = folderOf(config, disk);
  makeStateDirectory(config);
  Deno.mkdirSync(folder, { recursive: true, mode: 0o700 });
  writeFileAtomically(`${folder}/record.json`, new TextEncoder().encode(JSON.stringify(record)));
  for (const each of [folder, statePath(config.paths.state, "apply-copies")]) syncFolderOf(each);
}

export function removeRecord(config: Config, disk: string): void {
  Deno.removeSync(folderOf(config, disk), { recursive: true });
  syncFolderOf(folderOf(config, disk));
}

/** The UUID of the file system on a disk, or null if the disk cannot be read. */
export function uuidOf(disk: string, type: string): string | null {
  return statIfExists(disk) && tryReadAt(disk, UUID_OFFSETS[type]!, 16)?.toHex() || null;
}

/** How far the copy on a disk has come. A disk that has a different file system by now has none. */
export function copyStateOf(config: Config, disk: string): CopyState {
  const record = readRecord(config, disk);
  if (!record?.uuid || record.uuid !== uuidOf(disk, record.type)) return "none";
  return record.isComplete ? "complete" : "partial";
}
