/**
 * Undoes an unfinished resync while the agent is stopped, by copying a snapshot back to the disk.
 * The replica is then as consistent, and as outdated, as it was before the resync.
 *
 * @module
 */
import { randomBytes } from "node:crypto";
import type { Config, VolumeConfig } from "../config/types.ts";
import { bootId } from "../os/clock.ts";
import { writeAt } from "../os/disk/durable_file.ts";
import {
  CHUNK_BYTES,
  findHeader,
  PAGE_BYTES,
  slotOffset,
  TABLE_OFFSET,
  tablePages,
} from "../snapshot/format.ts";
import { SlotTable } from "../snapshot/slot_table.ts";
import { encodeSuperblock, readSuperblocks, type Superblock } from "../volume/disk/superblock.ts";
import type { SnapshotLabel } from "../wire/snapshot_frames.ts";
import { bind } from "./binding.ts";
import { ChangeDetector } from "./change_detector.ts";
import { DiskError } from "./disk.ts";
import { readAt } from "./disk_content.ts";
import { openReplicaDisk, type ReplicaDisk } from "./replica_disk.ts";
import { ReplicaStateFile } from "./replica_state_file.ts";

/** A snapshot, and the chunks in which the disk may differ from it. */
interface Source {
  readonly label: SnapshotLabel;
  chunks(): Generator<[offset: number, data: Uint8Array]>;
}

/**
 * Returns an Inconsistent replica to its newest snapshot, unless `approve` throws. All snapshots stay
 * valid, because only chunks that the store already holds for them are overwritten.
 *
 * @throws {DiskError} if that is not possible
 */
export function revertReplica(
  { paths }: Config,
  volume: VolumeConfig,
  node: string,
  approve: (label: SnapshotLabel) => void,
): void {
  const own = volume.replicas.find((replica) => replica.node === node)!;
  const places = { ...volume, ...own, ...paths, volume: volume.name, bootId: bootId() };
  const memory = new ReplicaStateFile(paths.state, places, true);
  Deno.mkdirSync(paths.runtime, { recursive: true, mode: 0o755 });
  const replica = openReplicaDisk(places, "buffered", memory, new ChangeDetector(places));
  try {
    const { superblock, error } = readSuperblocks(replica.metadata).newest;
    if (error !== undefined) throw new DiskError(`the metadata cannot be read: ${error}`);
    if (!superblock.inconsistent) {
      throw new DiskError(
        `the replica on ${node} has no unfinished resync, so nothing was changed`,
      );
    }
    const isTracked = replica.detection.changed === undefined && !replica.lostCache;
    const source = newestSnapshot(own.store!, isTracked ? superblock.store : undefined);
    // Any damage is found before the disk is changed.
    for (const _ of source.chunks());
    approve(source.label);
    const metaPath = own.metaDisk === "internal" ? own.disk : own.metaDisk;
    // Force a comparison of all blocks if the Primary returns, because the revert overwrites blocks
    // that it believes to be in sync.
    const begun = { untracked: true, storage: randomBytes(8).toString("hex"), bootId: bootId() };
    update(replica, metaPath, { ...begun, watch: replica.detection.watch, bound: undefined });
    using disk = Deno.openSync(own.disk, { write: true });
    for (const [offset, data] of source.chunks()) {
      replica.sectors.writing(offset, data.length, data, 0);
      writeAt(disk, offset, data);
    }
    disk.syncSync();
    update(replica, metaPath, {
      inconsistent: false,
      clean: true,
      // These writes have bypassed the seals.
      scrubFrom: undefined,
      rollback: source.label.rollback,
    });
    if (replica.binding) bind(own);
    replica.closed(replica.size);
  } finally {
    replica.close();
  }
}

function newestSnapshot(path: string, token: string | undefined): Source {
  const { header } = token === undefined ? {} : findHeader(readAt(path, 0, TABLE_OFFSET)) ?? {};
  const newest = header?.snapshots.at(-1);
  if (header === undefined || newest === undefined || !header.tokens.includes(token!)) {
    throw new DiskError(`the store ${path} holds no valid snapshot of the replica`);
  }
  const damaged = new DiskError(`the store ${path} is damaged`);
  const table = new SlotTable(header.slots);
  const length = tablePages(table.slots) * PAGE_BYTES;
  const entries = readAt(path, TABLE_OFFSET, length);
  if (entries.length < length || !table.decode(0, entries)) throw damaged;
  const { label, serial } = newest;
  return {
    label,
    *chunks() {
      for (let slot = 0; slot < table.slots; slot++) {
        const offset = table.chunkFor(serial, slot) * CHUNK_BYTES;
        if (offset < 0 || offset >= label.size) continue;
        const data = readAt(path, slotOffset(table.slots, slot), CHUNK_BYTES);
        if (!table.matches(slot, data)) throw damaged;
        yield [offset, data.subarray(0, label.size - offset)];
      }
    },
  };
}

function update({ metadata, metaStart }: ReplicaDisk, path: string, change: Partial<Superblock>) {
  const { newest, overwriteOrder } = readSuperblocks(metadata);
  if (newest.error !== undefined) throw new DiskError(newest.error);
  const page = encodeSuperblock({ ...newest.superblock, ...change }, newest.sequence + 1);
  using file = Deno.openSync(path, { write: true });
  for (const offset of overwriteOrder) {
    writeAt(file, metaStart + offset, page);
    file.syncSync();
    metadata.set(page, offset);
  }
}
