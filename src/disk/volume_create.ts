/**
 * Creates a replica: it creates the file or checks the device, then writes the metadata. Existing
 * data on the disk is never destroyed unless the operator requests it.
 *
 * @module
 */
import { randomBytes } from "node:crypto";
import { dirname } from "node:path";
import { errorMessage } from "../base/errors.ts";
import type { VolumeConfig } from "../config/types.ts";
import { bootId } from "../os/clock.ts";
import { syncDirectory } from "../os/disk/durable_file.ts";
import { OsError } from "../os/libc.ts";
import { writeAllSync } from "../os/write_all.ts";
import { formatMetadata, type MetadataChunk } from "../volume/disk/format.ts";
import {
  autoLogExtents,
  internalMetadataOffset,
  META_PAGE_BYTES,
  metadataSize,
  SUPERBLOCK_OFFSETS,
} from "../volume/disk/layout.ts";
import { newestSuperblock, type Superblock } from "../volume/disk/superblock.ts";
import { foreignReplicaError } from "../volume/history/replica_identity.ts";
import { checkAdoption, type OffsiteImage } from "./adoption.ts";
import { bind } from "./binding.ts";
import { type Disk, DiskError, lockDisk, releaseDisk, setFileSize } from "./disk.ts";
import { contentOf, readAt, readsAsZeroes } from "./disk_content.ts";

/** The options of `bascule volume create`. */
export interface CreateOptions {
  /** Use the disk even if it holds other data. */
  readonly force: boolean;
  /**
   * Keep the disk's content as the volume's data. If the disk is a copy of the other replica, it is
   * resynchronized later.
   */
  readonly keepData: boolean;
  /** Finds out whether a disk is the image of an off-site copy. */
  readonly offsiteImageAt?: (disk: string) => OffsiteImage | null;
}

/** Describes a newly created replica. */
export interface CreatedReplica {
  readonly disk: string;
  /** Whether the backing file had to be created. */
  readonly newFile: boolean;
  /** The file or device that holds the metadata, in `metaBytes` bytes from offset `metaStart`. */
  readonly metaDisk: string;
  readonly metaStart: number;
  readonly metaBytes: number;
  readonly replicaId: string;
  readonly blank: "zero" | "unknown" | "no";
  /**
   * Whether the disk held a copy of another node's replica, from which it will be resynchronized.
   */
  readonly copied: boolean;
}

/** The locations of the new replica's data and metadata. */
interface Plan {
  readonly volume: VolumeConfig;
  /** The number of slots in the activity log. */
  readonly logExtents: number;
  readonly disk: string;
  readonly metaDisk: string;
  readonly internal: boolean;
  readonly metaStart: number;
  readonly metaBytes: number;
  readonly options: CreateOptions;
  /** See {@linkcode CreatedReplica.copied}. */
  readonly copied: boolean;
  /**
   * The disk is a newly finished off-site copy, so any metadata is left over from an earlier use.
   */
  readonly renewed: boolean;
}

/**
 * Durably creates a node's replica of a volume. The agent may be running, but must not have the
 * disk open.
 *
 * @throws {DiskError} if the disk is unsuitable, in which case nothing has been changed
 */
export function createReplica(
  volume: VolumeConfig,
  node: string,
  options: CreateOptions,
): CreatedReplica {
  const planned = planReplica(volume, node, options);
  const offsite = options.keepData ? options.offsiteImageAt?.(planned.disk) : null;
  const renewed = offsite?.unused === true;
  const copied = options.keepData && !options.force && !renewed && isCopy(planned, node);
  const plan = { ...planned, copied, renewed };
  const made: string[] = [];
  const locked: Disk[] = [];
  try {
    if (!options.keepData) makeIfMissing(plan.disk, made);
    if (!plan.internal) makeIfMissing(plan.metaDisk, made);
    const disk = lock(plan.disk, locked);
    const meta = plan.internal ? disk : lock(plan.metaDisk, locked);
    const earlier = replicaAt(plan);
    const replaces = options.force || copied || renewed && earlier?.volume === volume.name;
    if (earlier !== undefined && !replaces) refuseReplica(plan, earlier);
    // Data that is followed by its own metadata has already been a volume of this size.
    const fits = copied || plan.internal && earlier !== undefined && !renewed;
    if (options.keepData && !fits) checkAdoption(disk, volume, options.force, offsite);
    prepareData(plan, disk);
    if (!plan.internal) prepareMetaDisk(plan, meta, replaces);
    const replicaId = randomHex();
    const blank = options.keepData ? "no" : disk.block ? "unknown" : "zero";
    writeChunks(
      plan.metaDisk,
      plan.metaStart,
      formatMetadata({
        volume: volume.name,
        size: volume.size,
        alExtents: plan.logExtents,
        replicaId,
        storage: randomHex(),
        generation: randomHex(),
        blank,
        // A copy may be out of date, so it must not be used until it has been resynchronized.
        inconsistent: copied,
        bootId: bootId(),
        node,
      }),
    );
    if (!plan.internal) bind(plan);
    made.forEach(syncCreation);
    if (renewed) offsite.markUsed();
    const { metaDisk, metaStart, metaBytes } = plan;
    const newFile = made.includes(plan.disk);
    return { disk: plan.disk, newFile, metaDisk, metaStart, metaBytes, replicaId, blank, copied };
  } catch (error) {
    for (const path of made) Deno.removeSync(path);
    throw error instanceof OsError ? new DiskError(error.message, { cause: error }) : error;
  } finally {
    for (const disk of locked) releaseDisk(disk.fd);
  }
}

function planReplica(volume: VolumeConfig, node: string, options: CreateOptions): Plan {
  const replica = volume.replicas.find((candidate) => candidate.node === node);
  if (replica === undefined) {
    const nodes = volume.replicas.map((candidate) => candidate.node).join(" and ");
    throw new DiskError(
      `volume ${volume.name} has no replica on ${node}. Run this command on ${nodes}`,
    );
  }
  const internal = replica.metaDisk === "internal";
  const logExtents = volume.alExtents === "auto"
    ? autoLogExtents(volume.size, volume.resync.rateMax)
    : volume.alExtents;
  return {
    volume,
    logExtents,
    disk: replica.disk,
    metaDisk: internal ? replica.disk : replica.metaDisk,
    internal,
    metaStart: internal ? internalMetadataOffset(volume.size) : 0,
    metaBytes: metadataSize(volume.size, logExtents),
    options,
    copied: false,
    renewed: false,
  };
}

/** Creates an empty file and adds it to `made`, unless the path exists or is under `/dev`. */
export function makeIfMissing(path: string, made: string[]): void {
  if (path.startsWith("/dev/")) return;
  try {
    Deno.openSync(path, { write: true, createNew: true, mode: 0o600 }).close();
  } catch (error) {
    if (error instanceof Deno.errors.AlreadyExists) return;
    if (error instanceof Deno.errors.NotFound) {
      throw new DiskError(
        `cannot create ${path}, because its directory does not exist. Run "mkdir -p ` +
          `${dirname(path)}"`,
      );
    }
    throw new DiskError(
      `cannot create ${path}: ${errorMessage(error)}`,
    );
  }
  made.push(path);
}

function lock(path: string, locked: Disk[]): Disk {
  const disk = lockDisk(path, { direct: false });
  locked.push(disk);
  return disk;
}

function replicaAt({ metaDisk, metaStart }: Plan): Superblock | undefined {
  const beginning = SUPERBLOCK_OFFSETS[1] + META_PAGE_BYTES;
  return newestSuperblock(readAt(metaDisk, metaStart, beginning)).superblock;
}

/**
 * Whether the disk holds a replica of this volume that belongs to another node or to an unknown
 * one.
 */
function isCopy(plan: Plan, node: string): boolean {
  const { name, replicas } = plan.volume;
  const peers = replicas.map((replica) => replica.node).filter((each) => each !== node);
  try {
    const found = replicaAt(plan);
    return found?.volume === name && foreignReplicaError(found, { name, node, peers }) !== null;
  } catch (error) {
    // A missing disk is reported later, when it is locked.
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

function refuseReplica({ metaDisk, options }: Plan, superblock: Superblock): never {
  const effect = options.keepData
    ? "replace its metadata and keep the data"
    : "DESTROY that replica and its data";
  const { volume, size, epoch, replicaId } = superblock;
  throw new DiskError(
    `${metaDisk} already holds a replica of volume ${volume} (id ${replicaId}, ${size} ` +
      `bytes, epoch ${epoch}). To ${effect}, add --force`,
  );
}

/** Checks that the data disk may be used, and gives a backing file the required size. */
function prepareData(plan: Plan, disk: Disk): void {
  const { volume, internal, metaStart, metaBytes, options, copied } = plan;
  const needed = volume.size + (internal ? metaBytes : 0);
  const content = contentOf(disk);
  if (content !== null && !options.force && !options.keepData) {
    throw new DiskError(
      `${disk.path} holds ${content}. Configure a different disk, add --keep-data to keep ` +
        "this data as the content of the volume, or add --force to DESTROY it",
    );
  }
  if (disk.block && disk.size < needed) {
    const fix = options.keepData && internal
      ? "Set meta_disk to store the metadata on another disk"
      : `Set size to at most ${largestVolume(disk.size, plan)} on every node`;
    throw new DiskError(
      `${disk.path} has ${disk.size} bytes, but volume ${volume.name} needs ${needed}. ${fix}`,
    );
  }
  if (options.keepData && internal && !options.force && !copied && !plan.renewed) {
    // The rest of a device may hold anything, but all data in a file belongs to its content.
    const end = disk.block ? metaStart + metaBytes : disk.size;
    if (!readsAsZeroes(disk.path, metaStart, end)) {
      throw new DiskError(
        `${disk.path} has data at or after byte ${metaStart}, which the metadata would ` +
          "overwrite. Set meta_disk to store the metadata on another disk, or increase size",
      );
    }
  }
  if (disk.block) return;
  if (content !== null && !options.keepData) setFileSize(disk.path, 0);
  if (Deno.statSync(disk.path).size < needed) setFileSize(disk.path, needed);
}

function prepareMetaDisk({ metaBytes }: Plan, meta: Disk, replaces: boolean): void {
  const content = contentOf(meta);
  if (content !== null && !replaces) {
    throw new DiskError(
      `the meta_disk ${meta.path} holds ${content}. Configure a different meta_disk, or add ` +
        "--force to DESTROY its content",
    );
  }
  if (meta.size >= metaBytes) return;
  if (meta.block) {
    throw new DiskError(
      `the meta_disk ${meta.path} has ${meta.size} bytes but needs ${metaBytes}. Enlarge it`,
    );
  }
  setFileSize(meta.path, metaBytes);
}

/** The largest volume size that is a multiple of 1 MiB and fits on a disk of `bytes` bytes. */
function largestVolume(bytes: number, { logExtents, internal }: Plan): number {
  const mib = 1 << 20;
  let size = Math.floor(bytes / mib) * mib;
  while (internal && size > mib && size + metadataSize(size, logExtents) > bytes) size -= mib;
  return size;
}

/**
 * Writes the metadata region. Each superblock is written only after all earlier chunks are durable.
 */
export function writeChunks(path: string, start: number, chunks: Iterable<MetadataChunk>): void {
  const file = Deno.openSync(path, { write: true });
  try {
    for (const { offset, bytes } of chunks) {
      if (SUPERBLOCK_OFFSETS.includes(offset)) file.syncSync();
      file.seekSync(start + offset, Deno.SeekMode.Start);
      writeAllSync(file, bytes);
    }
    file.syncSync();
  } finally {
    file.close();
  }
}

function randomHex(): string {
  return randomBytes(8).toString("hex");
}

function syncCreation(path: string): void {
  try {
    syncDirectory(dirname(path));
  } catch (error) {
    throw new DiskError(`fsync ${dirname(path)}: ${errorMessage(error)}`, { cause: error });
  }
}
