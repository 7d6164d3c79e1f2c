/**
 * Removes what makes a machine a node. Once a disk is used directly, a later agent must not take any
 * replica or vote of the former cluster for current, or it would overwrite the newer data.
 */
import { resolve } from "node:path";
import { stateEntryOf, statePath } from "../../../base/state_entries.ts";
import { CommandError } from "../../../base/exit.ts";
import type { Config, VolumeConfig } from "../../../config/types.ts";
import { lockDisk, releaseDisk } from "../../../disk/disk.ts";
import { examineReplica } from "../../../disk/wrong_disk.ts";
import { namesIn } from "../../../os/best_effort.ts";
import { syncDirectory, syncFolderOf, writeAt } from "../../../os/disk/durable_file.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { internalMetadataOffset, metadataSize } from "../../../volume/disk/layout.ts";

const PIECE_BYTES = 1 << 20;

/** Erases the metadata of the local replica, and leaves its data as it is. */
export function dissolveReplica(config: Config, volume: VolumeConfig, node: string): void {
  const examined = examineReplica(config, volume, node);
  if (examined === null) return;
  const { superblock: { size, alExtents }, location: { disk, metaDisk } } = examined;
  const [path, start] = metaDisk === "internal"
    ? [disk, internalMetadataOffset(size)]
    : [metaDisk, 0];
  using held = new DisposableStack();
  held.adopt(lockDisk(path, { direct: false }).fd, releaseDisk);
  const file = held.use(Deno.openSync(path, { write: true }));
  // The superblocks come first, so that an interruption leaves no replica with an erased bitmap.
  for (let at = start, end = start + metadataSize(size, alExtents); at < end; at += PIECE_BYTES) {
    writeAt(file, at, new Uint8Array(Math.min(PIECE_BYTES, end - at)));
    file.syncDataSync();
  }
  if (examineReplica(config, volume, node) === null) return;
  throw new CommandError(`${path} still has metadata of volume ${volume.name}`);
}

/** Moves the votes, the revisions and the records of the replicas into the subdirectory `released`. */
export function forgetCluster(
  { paths: { state }, file, volumes }: Config,
  keepsFile: boolean,
): void {
  const released = statePath(state, "released");
  // The state directory may also hold backing files, whose names the administrator has chosen.
  const disks = volumes.flatMap(({ replicas }) => replicas)
    .flatMap(({ disk, metaDisk, store }) => [disk, metaDisk, store ?? []].flat());
  const isDisk = (name: string) => disks.some((disk) => resolve(disk) === resolve(state, name));
  Deno.mkdirSync(released, { recursive: true, mode: 0o700 });
  for (const name of namesIn(state)) {
    if (!stateEntryOf(name)?.ofCluster || isDisk(name)) continue;
    // A rename replaces a file of an earlier release, but not a directory.
    if (statIfExists(`${released}/${name}`)?.isDirectory) {
      Deno.removeSync(`${released}/${name}`, { recursive: true });
    }
    Deno.renameSync(`${state}/${name}`, `${released}/${name}`);
  }
  syncDirectory(state);
  if (keepsFile || statIfExists(file) === undefined) return;
  // An agent that someone starts with this file would stop the service as a stray copy.
  Deno.renameSync(file, `${file}.released`);
  syncFolderOf(file);
}
