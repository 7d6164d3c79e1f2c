/** Opens the volume of a data plane. */
import { demoProperty } from "../os/demo_machine.ts";
import { randomBytes } from "node:crypto";
import { type Cause, causeOf } from "../base/causes.ts";
import { hasErrorCode } from "../base/errors.ts";
import { ChangeDetector } from "../disk/change_detector.ts";
import { DiskError } from "../disk/disk.ts";
import type { ReplicaDisk } from "../disk/replica_disk.ts";
import { ReplicaStateFile } from "../disk/replica_state_file.ts";
import type { ReplicationAddress } from "../config/types.ts";
import { closeQuietly, OsError } from "../os/libc.ts";
import { listenTcp } from "../os/net/sockets.ts";
import type { VolumeInit } from "../volume/types.ts";
import type { ExportSettings } from "./clients/export_settings.ts";
import type { Fatal, WorkerInit } from "./control/messages.ts";
import type { DiskFiles } from "./disk_io.ts";
import type { ReplicationSettings } from "./peers/settings.ts";
import type { AttachmentServer } from "./attachments/server.ts";

const SOCKET_CALLS = ["socket", "setsockopt", "bind", "listen"];

/** Returns a replica's state file and change detector, which keep their data outside its disk. */
export function recordsOf(init: WorkerInit): [ReplicaStateFile, ChangeDetector] {
  return [new ReplicaStateFile(init.state, init, init.peers.length > 0), new ChangeDetector(init)];
}

/** The message that ends a Worker's task after an error. */
export function fatalOf(error: unknown): Fatal {
  return { type: "fatal", reason: reasonOf(error), cause: workerCause(error) };
}

function workerCause(error: unknown): Cause {
  const stated = causeOf(error);
  if (stated !== "unknown") return stated;
  const origin = error instanceof DiskError ? error.cause : error;
  if (origin instanceof OsError && SOCKET_CALLS.includes(origin.syscall)) return "bad-address";
  if (hasErrorCode(origin, "EIO", "ENXIO", "ENODEV", "ENOMEDIUM")) return "disk-io";
  return error instanceof DiskError || error instanceof OsError ? "unknown" : "bug";
}

/** Describes a problem that an administrator can fix in one line, and a bug with its location. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.name === "DiskError" || error.name === "OsError") return error.message;
  if (workerCause(error) === "disk-io") return `the disk cannot be accessed: ${error.message}`;
  return error.stack ?? error.message;
}

/** Opens the listening sockets for replication. Throws an OsError that names the address. */
export function listenForPeers(addresses: readonly ReplicationAddress[]): number[] {
  const listeners: number[] = [];
  try {
    // Bind even if the address does not exist yet. The volume must be able to serve while the
    // interface or its cable is down.
    for (const { host, port } of addresses) {
      listeners.push(listenTcp(demoProperty("address") ?? host, port, { foreign: true }));
    }
    return listeners;
  } catch (error) {
    for (const fd of listeners) closeQuietly(fd);
    throw error;
  }
}

export function linkSettings(
  init: WorkerInit,
  listeners: readonly number[],
  attachments: AttachmentServer | undefined,
): ReplicationSettings {
  const { cluster, node, volume, peers, encrypt, authenticate, timeout } = init;
  const keys = { active: init.activeKey, keys: init.keys };
  const relay = attachments?.accept;
  return { cluster, node, volume, keys, peers, listeners, encrypt, authenticate, timeout, relay };
}

export function exportSettings(init: WorkerInit, { size, disk }: ReplicaDisk): ExportSettings {
  const replicated = init.peers.length > 0;
  return { ...init.export, name: init.volume, size, replicated, rotational: disk.rotational };
}

export function diskFiles(replica: ReplicaDisk, io: "direct" | "buffered"): DiskFiles {
  const { disk, metaFd, metaStart, sectors, superblocks, watchFds: [watchFd] } = replica;
  const { fd: dataFd, block, alignment, fastZero, fastZeroAllocated, zeroUnit } = disk;
  const buffered = io === "buffered";
  const zeroing = { fastZero, fastZeroAllocated, zeroUnit };
  const metadata = { metaFd, metaStart, superblocks };
  const fds = { dataFd, watchFd, mediumFd: replica.mediumFd };
  return { ...fds, block, buffered, alignment, sectors, ...metadata, ...zeroing };
}

export function volumeInit(init: WorkerInit, replica: ReplicaDisk, now: number): VolumeInit {
  return {
    name: init.volume,
    node: init.node,
    size: init.size,
    internalMetadata: init.metaDisk === "internal",
    protocol: init.protocol,
    soleBoot: init.soleBoot,
    timeout: init.timeout,
    resync: init.resync,
    verify: init.verify,
    afterSplitBrain: init.afterSplitBrain,
    survivor: init.survivor === true,
    wallClock: Date.now(),
    onIoError: init.onIoError,
    diskTimeout: init.diskTimeout,
    peers: init.peers.map((peer) => peer.node),
    probesDisk: true,
    unreadablePages: replica.unreadablePages,
    bootId: init.bootId,
    volatileCache: replica.disk.volatileCache,
    cacheLost: replica.lostCache,
    ...replica.detection,
    freshStorage: randomBytes(8).toString("hex"),
    sessionSeed: randomBytes(4).readUInt32BE() >>> 1,
    now,
  };
}
