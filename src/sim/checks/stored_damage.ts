/** Reads what the disks of a volume have durably recorded about damage and seals. */
import { DamageList } from "../../volume/disk/damage_list.ts";
import { readMetadata } from "../../volume/disk/format.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import type { Disk } from "../hardware/disk.ts";
import type { Observed } from "./observed.ts";

/** The disks of all replicas, whether or not their agents run. */
export function disksOf({ machines }: Observed, volume: string): Disk[] {
  return machines.flatMap(({ disks }) => disks.get(volume) ?? []);
}

/** The list that an agent would find if it started now. */
export function damageOn({ metadata }: Disk): DamageList {
  return new DamageList(newestSuperblock(metadata).superblock?.annex, () => {});
}

/** Whether a disk need not hold the last acknowledged write to a block. */
export function isExcused(world: Observed, volume: string, disk: Disk, block: number): boolean {
  return world.options.seals &&
    (world.history(volume).isWaived(block) || damageOn(disk).isVoid(block));
}

/** The stamps that both replicas would hold after a crash, by extent, and the volume's size. */
export function commonStamps(
  world: Observed,
  volume: string,
): { readonly stamps: ReadonlyMap<number, number>; readonly blocks: number } {
  const all = disksOf(world, volume)
    .map(({ metadata, place }) => readMetadata(metadata, { volume, size: place.configuredSize }));
  const stamps = new Map<number, number>();
  for (let extent = 0; extent < all[0]!.layout.extents; extent++) {
    const [one, other] = all.map(({ bitmaps, logExtents }) =>
      logExtents.includes(extent) ? 0 : bitmaps[0]!.stamps.of(extent)
    );
    if (one && one === other) stamps.set(extent, one);
  }
  return { stamps, blocks: Math.min(...all.map(({ layout }) => layout.blocks)) };
}
