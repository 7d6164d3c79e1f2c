/** Finds the metadata region of a replica that stores it after its data. */

import { internalMetadataOffset } from "./layout.ts";
import { newestSuperblock } from "./superblock.ts";

/**
 * Returns the offset of the metadata region on the disk, or null. Each of the possible volume
 * `sizes` is tried in turn. If the region found there has since been moved by a resize, its new
 * offset is returned.
 *
 * @param read returns the superblock area of a region that starts at the given offset
 */
export function locateRegion(
  volume: string,
  sizes: readonly number[],
  read: (offset: number) => Uint8Array,
): number | null {
  const at = (size: number) => {
    const { superblock } = newestSuperblock(read(internalMetadataOffset(size)));
    return superblock?.volume === volume && superblock.size === size ? superblock : null;
  };
  for (const size of sizes) {
    const found = at(size);
    if (found === null) continue;
    const { growing, replicaId } = found;
    const moved = growing !== undefined && at(growing)?.replicaId === replicaId;
    return internalMetadataOffset(moved ? growing : size);
  }
  return null;
}
