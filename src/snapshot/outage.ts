/**
 * Tells an outage of the replica's disk from the faults that cost snapshots. A snapshot is dropped
 * only to let a write proceed, which is pointless while the disk accepts no writes.
 */
import type { LayerPort } from "../volume/layer_types.ts";
import type { Step } from "./medium.ts";

/** Rewrites the superblock unchanged. After an error, the disk fails and the step never ends. */
export function metadataResponds(port: LayerPort): Step {
  return (next) => port.setToken(port.token(), next);
}

/** Like {@linkcode metadataResponds}, with a flush in case the data is on a different disk. */
export function diskResponds(port: LayerPort): Step[] {
  return [metadataResponds(port), (next) => port.flush(next)];
}
