/**
 * The part of a node's status that only this node knows: the states of its resources, and the state
 * and load of its replicas. Agents send it to each other, so the dashboard shows the same on every
 * node. No decision depends on it.
 */
import { count, flag, list, name, object, optional } from "../../wire/shape.ts";
import { protectionOf, protectionShape } from "../protection.ts";
import type { IoStatus } from "../io_status.ts";
import type { StatusDocument, VolumeStatus } from "../types.ts";
import { integrityOf, integrityShape } from "../integrity.ts";

const counters = object({ requests: count, bytes: count, microseconds: count }, "drop");

/** Validates a report. States are not checked, because a newer agent may have additional ones. */
export const nodeReport = object({
  /** When the report was made, on the steady clock of its node. */
  at: count,
  volumes: list(object({
    name,
    role: name,
    disk: name,
    connection: name,
    frozen: flag,
    outOfSyncBytes: count,
    walk: optional(object({ doneBytes: count, totalBytes: count, bytesPerSecond: count }, "drop")),
    integrity: optional(integrityShape),
    protection: optional(protectionShape),
    attachments: optional(list(object({ node: name, state: name }, "drop"))),
    io: optional(object({ read: counters, write: counters }, "drop")),
  }, "drop")),
  groups: list(object({ name, states: list(name) }, "drop")),
}, "drop");

/** The report of one node. A group is omitted if all its resources are stopped. */
export type NodeReport = ReturnType<typeof nodeReport>;
/** One replica. `walk` is the progress of a resync or a verification. */
export type ReplicaReport = NodeReport["volumes"][number];

/** The report of the node that produced the document. */
export function reportOf({ groups, volumes }: StatusDocument, at: number): NodeReport {
  return {
    at,
    volumes: volumes.filter(({ role }) => role !== "Unknown").map(replicaReport),
    groups: groups
      .map(({ name, resources }) => ({ name, states: resources.map(({ state }) => state) }))
      .filter(({ states }) => states.some((state) => state !== "stopped")),
  };
}

function replicaReport(volume: VolumeStatus): ReplicaReport {
  const { name, role, disk, connection, frozen = false, peers, io, shared } = volume;
  const walk = peers.map(({ resync, verify }) => resync ?? verify).find(Boolean);
  const [integrity, protection] = [integrityOf(volume), protectionOf(volume)];
  return {
    name,
    role,
    disk,
    connection,
    frozen,
    outOfSyncBytes: Math.max(0, ...peers.map(({ outOfSyncBytes }) => outOfSyncBytes)),
    ...(walk && {
      walk: {
        doneBytes: walk.doneBytes,
        totalBytes: walk.totalBytes,
        bytesPerSecond: whole(walk.bytesPerSecond),
      },
    }),
    ...(integrity && { integrity }),
    ...(protection && { protection }),
    ...(shared && { attachments: shared.attachments.map(({ node, state }) => ({ node, state })) }),
    ...(io && { io: { read: countersOf(io.read), write: countersOf(io.write) } }),
  };
}

function countersOf({ bytes, latency: { total } }: IoStatus) {
  return { requests: total.count, bytes: whole(bytes), microseconds: whole(total.sum) };
}

function whole(value: number): number {
  return Math.min(Math.round(value), Number.MAX_SAFE_INTEGER);
}
