/** Opens, locks and reads the disk and the metadata of a replica. */
import { diskSize, forgetCached } from "../os/disk/files.ts";
import { geometry, internalMetadataOffset, LOG_OFFSET } from "../volume/disk/layout.ts";
import { locateRegion } from "../volume/disk/locate.ts";
import { newestSuperblock } from "../volume/disk/superblock.ts";
import { type DiskIdentity, diskIdentity } from "./block_device.ts";
import type { ChangeDetector, Verdict } from "./change_detector.ts";
import {
  checkSize,
  type Disk,
  DiskError,
  lockDisk,
  openBuffered,
  releaseDisk,
  type ReplicaPlaces,
  setFileSize,
  statDisk,
} from "./disk.ts";
import { readAt, signaturesOf } from "./disk_content.ts";
import { DurableSuperblocks } from "./durable_superblocks.ts";
import { holdersOf, inUseText } from "./holders.ts";
import type { ReplicaMemory } from "./replica_memory.ts";
import type { SectorWatch } from "./sector_watch.ts";

/** A locked replica, as plain data that can be passed to another thread. */
export interface LockedReplica {
  readonly disk: Disk;
  /** Read once, because the disk may hang later, or its path may lead to another disk. */
  readonly identity: DiskIdentity;
  /** For metadata: through the page cache, since their writes are small and always synced. */
  readonly metaFd: number;
  /** Byte of `metaFd` at which the metadata begin. */
  readonly metaStart: number;
  /** The whole metadata region. */
  readonly metadata: Uint8Array;
  /** See `VolumeInit.cacheLost`. */
  readonly lostCache: boolean;
  /** Whether another program has used the disk. */
  readonly verdict: Verdict;
  /** Bytes of data that the replica holds. */
  readonly size: number;
}

/** What remains to be done with a disk after its volume has ended. It may wait for the disk. */
export interface DiskRelease {
  /** The descriptors to close. */
  readonly fds: readonly number[];
  /** The start of the metadata after a clean close, otherwise null. */
  readonly head: Uint8Array | null;
}

/** What the data plane works on. */
export interface ReplicaDisk extends LockedReplica {
  /** Must be told of every write to the data. */
  readonly sectors: SectorWatch;
  readonly superblocks: DurableSuperblocks;
  /** The volume has opened: what was found is durable. */
  opened(): void;
  /** What it had completed may be lost. */
  cacheLost(): void;
  /** See `ReplicaMemory.growing`. */
  growing(size: number): void;
  /** The replica holds so many bytes now. */
  grown(size: number): void;
  /** The volume, of so many bytes, has closed in order. */
  closed(size: number): void;
  /** See `VolumeIo.room`. */
  room(size: number, metadata: number): string | null;
  /**
   * Closes the descriptors, and so lets go of the locks, or the kernel does when it has carried out what is
   * `left`.
   */
  close(left?: boolean): void;
}

/**
 * Opens the replica of a volume. Refuses a disk that is missing, too small, in use, without metadata
 * or with something else on it.
 *
 * @throws {DiskError} what, where, the mend
 */
export function lockReplica(
  places: ReplicaPlaces,
  io: "direct" | "buffered",
  memory: ReplicaMemory,
  detector: ChangeDetector,
): LockedReplica {
  refuseHeld(places, memory, detector);
  const fds: number[] = [];
  try {
    const { disk, metaFd, metaPath, internal } = lockBoth(places, io, fds);
    // Equal only in the cache, a block would be left out of a resync; metadata would promise too much.
    if (memory.lostCache) forgetCached(disk.fd);
    if (!internal) forgetCached(metaFd);
    const metaStart = startOfRegion(places, memory);
    const metadata = readRegion(metaPath, metaStart, places);
    const newest = newestSuperblock(metadata);
    const { superblock: found = places } = newest;
    const size = Math.min(found.size, places.size);
    checkSize(disk, { ...places, size, alExtents: found.alExtents });
    const identity = internal ? {} : diskIdentity(places.disk);
    const lostCache = memory.check(metadata, identity);
    const verdict = newest.error === undefined ? detector.open(newest, lostCache) : {};
    return { disk, identity, metaFd, metaStart, metadata, size, lostCache, verdict };
  } catch (error) {
    fds.forEach(releaseDisk);
    throw error;
  } finally {
    detector.sectors.close();
  }
}

/** Takes over a locked replica in the thread that will serve it. This does not access the disk. */
export function useReplica(
  locked: LockedReplica,
  places: ReplicaPlaces,
  memory: ReplicaMemory,
  detector: ChangeDetector,
  release = (rest: DiskRelease) => releaseReplica(rest, detector),
): ReplicaDisk {
  const { disk, identity, metaFd, metadata, verdict: { watch, ...unwatched } } = locked;
  const internal = places.metaDisk === "internal";
  const metaPath = internal ? places.disk : places.metaDisk;
  const superblocks = new DurableSuperblocks(locked.metaStart, metadata);
  const headAt = (size: number) => superblocks.headAt(internal ? internalMetadataOffset(size) : 0);
  const fds = descriptorsOf(locked);
  let closedHead: Uint8Array | null = null;
  return {
    ...locked,
    verdict: watch !== undefined && detector.sectors.resume() ? locked.verdict : unwatched,
    sectors: detector.sectors,
    superblocks,
    opened: () => {
      detector.opened();
      memory.remember(metadata, identity);
    },
    cacheLost: () => memory.cacheLost(),
    growing: (size) => memory.growing(size),
    grown: (size) => memory.remember(headAt(size), identity),
    closed: (size) => memory.remember(closedHead = headAt(size), identity),
    room: (size, metadata) =>
      internal
        ? lengthen(places.disk, disk.fd, size + metadata)
        : lengthen(places.disk, disk.fd, size) ?? lengthen(metaPath, metaFd, metadata),
    close: (left = false) => {
      detector.sectors.close();
      // Metadata that go by a descriptor of their own would hold no lock.
      const staysOpen = left && internal && metaFd !== disk.fd;
      release({ fds: staysOpen ? [] : fds.splice(0), head: left ? null : closedHead });
    },
  };
}

/** Locks a replica and takes it over in the same thread. Throws like {@linkcode lockReplica}. */
export function openReplicaDisk(
  places: ReplicaPlaces,
  io: "direct" | "buffered",
  memory: ReplicaMemory,
  detector: ChangeDetector,
): ReplicaDisk {
  return useReplica(lockReplica(places, io, memory, detector), places, memory, detector);
}

/** The descriptors that a locked replica holds. */
export function descriptorsOf({ disk, metaFd }: LockedReplica): number[] {
  return [...new Set([disk.fd, metaFd])];
}

/** Records the state of a cleanly closed disk, and unlocks the disk. */
export function releaseReplica({ fds, head }: DiskRelease, detector: ChangeDetector): void {
  if (head !== null) seal(detector, head);
  fds.forEach(releaseDisk);
}

/** Opens the data and the metadata, and adds their descriptors to `fds`. */
function lockBoth(places: ReplicaPlaces, io: "direct" | "buffered", fds: number[]) {
  const disk = lockDisk(places.disk, { direct: io === "direct" });
  fds.push(disk.fd);
  const internal = places.metaDisk === "internal";
  const metaPath = internal ? places.disk : places.metaDisk;
  const metaFd = internal
    ? (io === "direct" ? openBuffered(metaPath) : disk.fd)
    : lockDisk(metaPath, { direct: false }).fd;
  if (metaFd !== disk.fd) fds.push(metaFd);
  return { disk, metaFd, metaPath, internal };
}

/** Throws if the disk is mounted or has a device on top, and records that for its replica. */
function refuseHeld(places: ReplicaPlaces, memory: ReplicaMemory, detector: ChangeDetector): void {
  const { volume, disk, metaDisk } = places;
  statDisk(disk);
  const holders = holdersOf(disk);
  if (holders.length === 0) return;
  try {
    const metaPath = metaDisk === "internal" ? disk : metaDisk;
    const head = readAt(metaPath, startOfRegion(places, memory), LOG_OFFSET);
    const { superblock } = newestSuperblock(head);
    const reason = `the agent found ${disk} in use (${holders[0]!.what})`;
    if (superblock?.volume === volume) detector.suspect(superblock, reason);
  } catch {
    // The holder is the problem to report. The next attempt to open the disk tries this again.
  }
  throw new DiskError(
    `${inUseText(disk, holders)}. An up-to-date replica then overwrites what was written to it. ` +
      '"bascule check --host" shows how to prevent this',
  );
}

function seal(detector: ChangeDetector, head: Uint8Array): void {
  const newest = newestSuperblock(head);
  try {
    if (newest.error === undefined) detector.seal(newest);
  } catch {
    // The next start then has the evidence that a crash would have left.
  }
}

function startOfRegion(places: ReplicaPlaces, memory: ReplicaMemory): number {
  const { volume, disk, metaDisk, size } = places;
  if (metaDisk !== "internal") return 0;
  const sizes = [size, ...memory.sizes];
  const start = locateRegion(volume, sizes, (offset) => readAt(disk, offset, LOG_OFFSET));
  return start ?? internalMetadataOffset(size);
}

/** Makes a file long enough; of a device says how much is missing. */
function lengthen(path: string, fd: number, needed: number): string | null {
  const size = diskSize(fd, path);
  if (size >= needed) return null;
  try {
    if (Deno.statSync(path).isFile) {
      setFileSize(path, needed);
      return null;
    }
  } catch (error) {
    // The volume must keep serving at its present size.
    const reason = error instanceof Error ? error.message : String(error);
    return `${path} cannot be enlarged to ${needed} bytes: ${reason}`;
  }
  return `${path} has ${size} bytes but needs ${needed}. Enlarge it by at least ${needed - size} ` +
    "bytes";
}

function readRegion(path: string, start: number, places: ReplicaPlaces): Uint8Array<ArrayBuffer> {
  const beginning = readAt(path, start, LOG_OFFSET);
  const newest = newestSuperblock(beginning);
  if (newest.superblock !== undefined) {
    const { size, alExtents, maxPeers } = newest.superblock;
    return readAt(path, start, geometry(size, alExtents, maxPeers).bytes);
  }
  // With damaged superblocks the signatures are those of the volume's own content.
  const never = newest.error === "no magic number";
  const foreign = never ? signaturesOf(places.disk, places.size) : [];
  if (foreign.length > 0) {
    throw new DiskError(
      `${places.disk} holds ${foreign.join(" and ")}, not a replica of volume ` +
        `${places.volume}. Correct the disk in the configuration file, or create the replica ` +
        `with "bascule volume create ${places.volume}"`,
    );
  }
  // The volume says what is wrong with it.
  return beginning;
}
