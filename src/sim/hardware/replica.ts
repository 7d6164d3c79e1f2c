/** Creates new replicas, as `bascule volume create` does, and copies of existing ones. */

import type { VolumeConfig } from "../../config/types.ts";
import { formatMetadata } from "../../volume/disk/format.ts";
import { geometry } from "../../volume/disk/layout.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import { Disk, GARBAGE } from "./disk.ts";
import { MetadataPlace } from "./metadata_place.ts";

/**
 * The activity log size for large volumes. It is below their number of extents, which forces
 * evictions.
 */
const FEW_SLOTS = 12;

/**
 * Creates a machine's nth disk, with a new replica on it.
 *
 * @param used whether the disk contains garbage instead of zeroes
 * @param copied whether it will receive a copy of the other replica
 */
export function createReplica(
  { name, size, replicas }: VolumeConfig,
  node: string,
  nth: number,
  used: boolean,
  volatileCache: boolean,
  random: SeededRandom,
  copied = false,
): Disk {
  const blocks = size / 4096;
  const alExtents = blocks > FEW_SLOTS * 1024 ? FEW_SLOTS : 67;
  const region = new Uint8Array(geometry(size, alExtents).bytes);
  const replicaId = `replica-${node}-${nth}`;
  const init = {
    volume: name,
    size,
    alExtents,
    replicaId,
    storage: `storage-${node}-${nth}`,
    generation: `random-${node}-${nth}`,
    blank: copied ? "no" : used ? "unknown" : "zero",
    inconsistent: copied,
    bootId: "",
  } as const;
  for (const { offset, bytes } of formatMetadata(init)) region.set(bytes, offset);
  const internal = replicas.some((each) => each.node === node && each.metaDisk === "internal");
  const place = new MetadataPlace(region, name, size, internal);
  const disk = new Disk(replicaId, blocks, place, volatileCache, random);
  if (used) {
    disk.cache.fill(GARBAGE);
    disk.stable.fill(GARBAGE);
  }
  return disk;
}

/**
 * Copies a replica's disk. The checkers know the copy as `id`, although its metadata keeps the
 * original's ID.
 */
export function copyOf(original: Disk, id: string, random: SeededRandom): Disk {
  const { cache, place, volatileCache } = original;
  const copy = new Disk(id, cache.length, place.copy(), volatileCache, random);
  copy.copy(original);
  return copy;
}

/** Turns a copied disk into an independent replica, as `bascule volume create --keep-data` does. */
export function adoptCopy(
  config: VolumeConfig,
  node: string,
  nth: number,
  copy: Disk,
  random: SeededRandom,
): Disk {
  const { volatileCache, place: { configuredSize: wanted } } = copy;
  const made = createReplica(
    { ...config, size: wanted },
    node,
    nth,
    true,
    volatileCache,
    random,
    true,
  );
  made.copy(copy);
  return made;
}
