/** Connects the checksum file of a simulated replica to the thread of its data plane. */
import type { SealStore } from "../../volume/integrity_types.ts";
import type { PlaneHost, StoringReplica } from "./plane_host.ts";

/** Returns nothing in a world without seals. A crash loses the records that are being saved. */
export function sealStoreOf(plane: StoringReplica, { world }: PlaneHost): SealStore | undefined {
  if (!world.options.seals) return undefined;
  const { sealRecords } = plane.disk;
  const later = (action: () => void) => world.schedule.after(1, () => plane.turn(action));
  return {
    isNew: sealRecords.size === 0,
    load: (extent, done) => later(() => done(sealRecords.get(extent) ?? null)),
    save: (extent, sums, _failed, replaces) =>
      later(() => {
        if (sealRecords.has(extent)) replaces(sealRecords.get(extent)!);
        sealRecords.set(extent, sums);
      }),
  };
}
