/** Finds the metadata region of a replica that stores it after its data. */

import { internalMetadataOffset } from "./layout.ts";
import { newestSuperblock } from "./superblock.ts";

/**
 * Offset of the region on the disk: behind the first of these `sizes` at which a replica of this volume
 * ends, or where that one says that it was moved to when the volume grew; null: nowhere.
 *
 * @param read gives what stands before the activity log of a region that begins at this offset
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
