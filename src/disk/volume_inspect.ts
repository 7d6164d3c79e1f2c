/**
 * Reads the superblock of a replica without opening the replica, to inspect a node whose agent is
 * not running.
 *
 * @module
 */
import { errorMessage } from "../base/errors.ts";
import type { DiskState } from "../protocol/messages.ts";
import type { VolumeConfig } from "../config/types.ts";
import {
  internalMetadataOffset,
  META_PAGE_BYTES,
  SUPERBLOCK_OFFSETS,
} from "../volume/disk/layout.ts";
import { locateRegion } from "../volume/disk/locate.ts";
import { newestSuperblock } from "../volume/disk/superblock.ts";
import { DiskError, statDisk } from "./disk.ts";
import { readMetadataAt } from "./metadata_reader.ts";
import { ReplicaStateFile } from "./replica_state_file.ts";

/** The state of a replica according to its superblock. */
export interface ReplicaOnDisk {
  readonly name: string;
  readonly disk: string;
  readonly replicaId: string;
  /**
   * Never `UpToDate`, because only the cluster knows whether the other replica has newer writes.
   */
  readonly state: Extract<DiskState, "Consistent" | "Inconsistent">;
  readonly epoch: number;
  readonly generation: string;
  /** The replica ids of the last in-sync set that this replica knew. */
  readonly upToDate: readonly string[];
  readonly blank: "no" | "zero" | "unknown";
  readonly clean: boolean;
}

/**
 * Reads the superblock of a node's replica. `state` is the agent's state directory, which is needed
 * to find a replica that is smaller than its configured size.
 *
 * @throws {DiskError} if there is no readable replica
 */
export function readReplica(
  volume: VolumeConfig,
  node: string,
  state?: string,
): ReplicaOnDisk {
  const replica = volume.replicas.find((candidate) => candidate.node === node);
  if (replica === undefined) throw new DiskError(`there is no replica on ${node}`);
  const internal = replica.metaDisk === "internal";
  const path = internal ? replica.disk : replica.metaDisk;
  statDisk(path);
  const places = { ...volume, ...replica, volume: volume.name };
  const last = state === undefined ? [] : new ReplicaStateFile(state, places, false).sizes;
  const sizes = [volume.size, ...last];
  const start = internal
    ? locateRegion(volume.name, sizes, (offset) => readRegion(path, offset)) ??
      internalMetadataOffset(volume.size)
    : 0;
  const region = readRegion(path, start);
  const { superblock, error } = newestSuperblock(region);
  if (error !== undefined) {
    throw new DiskError(
      `${path} holds no readable metadata (${error}). Create the replica with "bascule ` +
        `volume create ${volume.name}", or correct the disk in the configuration file`,
    );
  }
  if (superblock.volume !== volume.name) {
    throw new DiskError(
      `${path} holds a replica of volume ${superblock.volume}. Correct the disk in the ` +
        "configuration file",
    );
  }
  const { replicaId, inconsistent, epoch, generations, upToDate, blank, clean } = superblock;
  return {
    name: volume.name,
    disk: replica.disk,
    replicaId,
    state: inconsistent || superblock.changed !== undefined ? "Inconsistent" : "Consistent",
    epoch,
    generation: generations.current,
    upToDate,
    blank,
    clean,
  };
}

function readRegion(path: string, start: number): Uint8Array {
  try {
    return readMetadataAt(path, start, SUPERBLOCK_OFFSETS[1] + META_PAGE_BYTES);
  } catch (error) {
    throw new DiskError(
      `cannot read ${path}: ${errorMessage(error)}. Run this ` +
        "command as root",
      { cause: error },
    );
  }
}
