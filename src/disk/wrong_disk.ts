/** Lets a command find out whether the agent would refuse a disk, and overrule that refusal. */
import { existsSync } from "node:fs";
import type { Config, VolumeConfig } from "../config/types.ts";
import { bootId } from "../os/clock.ts";
import { LOG_OFFSET } from "../volume/disk/layout.ts";
import { newestSuperblock } from "../volume/disk/superblock.ts";
import { bind } from "./binding.ts";
import { ChangeDetector, type FoundSuperblock } from "./change_detector.ts";
import { checkSize, lockDisk, releaseDisk } from "./disk.ts";
import { readMetadataAt } from "./metadata_reader.ts";
import { diskIdentity } from "./identity.ts";
import { examine, type Proof, type Subject } from "./proof.ts";
import { startOfRegion } from "./replica_disk.ts";
import { ReplicaStateFile } from "./replica_state_file.ts";

/** The metadata of a local replica, and the result of the examination of its data disk. */
export interface Examined extends Subject, FoundSuperblock {
  readonly head: Uint8Array;
  readonly proof: Proof;
}

/** Returns null if the node has no readable metadata of the volume. */
export function examineReplica(
  { paths }: Config,
  volume: VolumeConfig,
  node: string,
): Examined | null {
  const own = volume.replicas.find((replica) => replica.node === node);
  if (own === undefined) return null;
  const peers = volume.replicas.filter((replica) => replica !== own);
  const location = { ...volume, ...own, ...paths, volume: volume.name, peers, bootId: bootId() };
  const stateFile = new ReplicaStateFile(paths.state, location, peers.length > 0);
  const subject = { location, stateFile, detector: new ChangeDetector(location) };
  const head = headOf(subject);
  const found = newestSuperblock(head);
  if (found.error !== undefined || found.superblock.volume !== volume.name) return null;
  const proof: Proof = existsSync(own.disk)
    ? examine(subject, found)
    : { is: "wrong", why: `${own.disk} does not exist` };
  return { ...subject, ...found, head, proof };
}

/** Whether the node's own `meta_disk` describes a different disk than the configured one. */
export function lacksDataDisk({ proof, location, stateFile, superblock }: Examined): boolean {
  const { replicaId, epoch } = superblock;
  const isOwn = epoch === 0 || (stateFile.lastOpened?.replicaId ?? replicaId) === replicaId;
  return proof.is === "wrong" && location.metaDisk !== "internal" && isOwn;
}

/**
 * Makes a refused disk the replica. It counts as changed, so that a mistake cannot spread to the
 * other replica.
 *
 * @throws {DiskError} if a disk is missing, too small or in use, or if the metadata is an old copy
 */
export function acceptDisk({ location, stateFile, detector, superblock, head }: Examined): void {
  using locks = new DisposableStack();
  const lock = (path: string) =>
    locks.adopt(lockDisk(path, { direct: false }), ({ fd }) => releaseDisk(fd));
  const { size, alExtents } = superblock;
  checkSize(lock(location.disk), { ...location, size, alExtents });
  if (location.metaDisk !== "internal") lock(location.metaDisk);
  stateFile.check(head);
  Deno.mkdirSync(stateFile.directory, { recursive: true, mode: 0o700 });
  detector.suspect(superblock, `${location.disk} took the place of the recorded disk`);
  if (location.metaDisk !== "internal") bind(location);
  stateFile.save(head, diskIdentity(location.disk));
}

function headOf({ location, stateFile }: Subject): Uint8Array {
  const path = location.metaDisk === "internal" ? location.disk : location.metaDisk;
  try {
    // Opening a named pipe would block.
    const { isFile, isBlockDevice } = Deno.statSync(path);
    if (isFile || isBlockDevice) {
      return readMetadataAt(path, startOfRegion(location, stateFile), LOG_OFFSET);
    }
  } catch {
    // The command reports a missing or unreadable disk when it opens that disk.
  }
  return new Uint8Array(0);
}
