/** The checksum file of a replica in the harness. */
import type { SealStore } from "../../src/volume/integrity_types.ts";
import type { World } from "./harness.ts";

/** `records` outlasts the agent. */
export function sealStore(
  records: Map<number, Uint32Array>,
  node: number,
  world: () => World,
): SealStore {
  return {
    isNew: records.size === 0,
    save(extent, sums, _failed, replaces) {
      if (records.has(extent)) replaces(records.get(extent)!);
      records.set(extent, sums);
    },
    load: (extent, done) =>
      world().pending.push({ what: "seal", node, run: () => done(records.get(extent) ?? null) }),
  };
}
