/** Pure functions that advance the generation tuple of a replica. */
import type { Generations } from "../../wire/link_frames.ts";

/**
 * The number of past generations that are kept. Each promotion without the peer adds one. If the
 * peer's generation were dropped, its return would look like a split brain, so the generations from
 * around its departure are always kept.
 */
export const HISTORY_LENGTH = 24;
/** How many of the kept generations may date from before the peer left. */
const KEPT_BEFORE_DEPARTURE = 4;

/**
 * Makes `current` the current generation. `bitmap` names the last generation shared with the peer,
 * since which dirty bits have been kept, so it does not change again until the peer has rejoined.
 */
export function withGeneration(tuple: Generations, current: string): Generations {
  if (tuple.current === current) return tuple;
  return {
    current,
    bitmap: tuple.bitmap === "" ? tuple.current : tuple.bitmap,
    history: addToHistory(tuple.history, tuple.current, tuple.bitmap),
  };
}

/**
 * Returns the tuple for when both replicas have the current generation. A joining Secondary adopts
 * it unchanged. `bitmap` does not enter the history, because after a full resync it may name
 * discarded data.
 */
export function sharedWithPeer(tuple: Generations): Generations {
  return tuple.bitmap === "" ? tuple : { ...tuple, bitmap: "" };
}

/**
 * Records that the bitmap lists all differences from a peer with this generation. The caller must
 * have marked all blocks dirty.
 */
export function trackedFrom(tuple: Generations, peerCurrent: string): Generations {
  return { ...tuple, bitmap: peerCurrent };
}

/** The generations that a disconnected peer may have: the last shared one, and the one after it. */
export function possiblePeerGenerations({ bitmap, history }: Generations): readonly string[] {
  const next = history[history.indexOf(bitmap) - 1];
  return next === undefined ? [bitmap] : [bitmap, next];
}

/**
 * Adds `latest` to the history, and drops one entry if it is full. A disconnected peer has the
 * generation `since`, or the next one if it learned of its own removal. When those near the end of
 * the history, an entry halfway between them and the present is dropped instead of the oldest.
 */
function addToHistory(
  history: readonly string[],
  latest: string,
  since: string,
): readonly string[] {
  const all = [latest, ...history.filter((one) => one !== latest)];
  if (all.length <= HISTORY_LENGTH) return all;
  const left = all.indexOf(since);
  return all.toSpliced(
    left < HISTORY_LENGTH - KEPT_BEFORE_DEPARTURE ? HISTORY_LENGTH : left >> 1,
    1,
  );
}
