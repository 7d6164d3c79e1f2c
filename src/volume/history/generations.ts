/** Pure functions that advance the generation tuple of a replica. */
import type { Generations } from "../../wire/link_frames.ts";

/**
 * Past generations that are remembered. Each takeover of a lone replica adds one, and a peer whose
 * generation is forgotten passes for a split brain when it comes back: so those from about when it left stay.
 */
export const HISTORY_LENGTH = 24;
/** Of these, from before the peer left. */
const OLDER = 4;

/**
 * A new present generation. Bits are kept since `bitmap`: the generation that the peer last shared,
 * so an older one stays until the peer has joined again.
 */
export function adopt(tuple: Generations, current: string): Generations {
  if (tuple.current === current) return tuple;
  return {
    current,
    bitmap: tuple.bitmap === "" ? tuple.current : tuple.bitmap,
    history: remember(tuple.history, tuple.current, tuple.bitmap),
  };
}

/**
 * The tuple once every peer shares the present generation: what a joining target adopts whole.
 * `bitmap` does not enter the history, because after a full resync it may name discarded data.
 */
export function shared(tuple: Generations): Generations {
  return tuple.bitmap === "" ? tuple : { ...tuple, bitmap: "" };
}

/** Bits are complete with regard to a peer that has this generation: all of them have been set. */
export function trackedFrom(tuple: Generations, peerCurrent: string): Generations {
  return { ...tuple, bitmap: peerCurrent };
}

/** The past generations that an absent peer may bear: the last shared one, and the one after it. */
export function leftBehind({ bitmap, history }: Generations): readonly string[] {
  const next = history[history.indexOf(bitmap) - 1];
  return next === undefined ? [bitmap] : [bitmap, next];
}

/**
 * `since`: the generation that an absent peer last shared. It may bear the next one, too, if it heard of its
 * own exclusion, so what is forgotten lies in the middle between then and now.
 */
function remember(history: readonly string[], latest: string, since: string): readonly string[] {
  const all = [latest, ...history.filter((one) => one !== latest)];
  if (all.length <= HISTORY_LENGTH) return all;
  const left = all.indexOf(since);
  return all.toSpliced(left < HISTORY_LENGTH - OLDER ? HISTORY_LENGTH : left >> 1, 1);
}
