/**
 * What a cluster remembers about the destinations of a volume's backups or off-site copy. The memory
 * is in the superblock of both replicas, where room is scarce, so it holds digests in place of names.
 */
import { createHash } from "node:crypto";
import { count, list, object, oneOf, optional, type Shape, ShapeError } from "./shape.ts";

/** Enough for both nodes at the configured destination, and at one that a manual run has tried. */
export const MAX_SIGHTINGS = 4;

const digest: Shape<string> = (value, path) => {
  if (typeof value === "string" && /^[0-9a-f]{8}$/.test(value)) return value;
  throw new ShapeError(`${path} is not a digest`);
};

const sightingShape = object({
  /** See {@linkcode placeOf}. */
  place: digest,
  /** Absent for the off-site copy, which both nodes share. */
  node: optional(digest),
  /** The newest backup, its snapshot, and the cluster and lineage that have made it. */
  id: optional(count),
  snapshot: optional(digest),
  origin: optional(digest),
  /** Why the destination has been refused since then. */
  problem: optional(oneOf("missing", "foreign")),
}, "drop");

/** What a node has last seen at a destination. */
export type Sighting = ReturnType<typeof sightingShape>;

/** Validates a {@linkcode CopyMemory}. */
export const memoryShape = object({
  /** Grows by one with each change, so that a change that is based on an old state is refused. */
  version: count,
  /** The version in which an administrator last accepted a destination. */
  accepted: optional(count),
  /** The latest comes first. */
  seen: list(sightingShape),
}, "drop");

/** The memory of one kind of copy. */
export type CopyMemory = ReturnType<typeof memoryShape>;

/** Shortens names for a {@linkcode Sighting}. It guards against mistakes, not against forgery. */
export function digestOf(...names: string[]): string {
  return createHash("sha256").update(JSON.stringify(names)).digest("hex").slice(0, 8);
}

/** Identifies a destination. A clone of the disks under another cluster name inherits nothing. */
export function placeOf(cluster: string, to: string): string {
  return digestOf(cluster, to.replace(/\/+$/, ""));
}

/** The sightings of all nodes at one destination. */
export function seenAt(memory: CopyMemory | undefined, place: string): Sighting[] {
  return memory?.seen.filter((each) => each.place === place) ?? [];
}

/** Whether a sighting is that of this node, or of both nodes. */
export function isSeenBy(sighting: Sighting, node: string): boolean {
  return sighting.node === undefined || sighting.node === digestOf(node);
}

/** The next version of the memory, or null if it already has this sighting. */
export function withSighting(memory: CopyMemory | undefined, next: Sighting): CopyMemory | null {
  const { version = 0, seen = [] } = memory ?? {};
  const former = seen.find(({ place, node }) => place === next.place && node === next.node);
  const keys = ["id", "snapshot", "origin", "problem"] as const;
  if (former && keys.every((key) => former[key] === next[key])) return null;
  const all = [next, ...seen.filter((each) => each !== former)];
  return { ...memory, version: version + 1, seen: all.slice(0, MAX_SIGHTINGS) };
}

/** The next version of the memory, in which `found` replaces all sightings at the destination. */
export function withAcceptance(
  memory: CopyMemory | undefined,
  place: string,
  found: readonly Sighting[],
): CopyMemory {
  const version = (memory?.version ?? 0) + 1;
  const all = [...found, ...memory?.seen.filter((each) => each.place !== place) ?? []];
  return { version, accepted: version, seen: all.slice(0, MAX_SIGHTINGS) };
}
