/**
 * The automatic split-brain recovery policies, as a pure function.
 *
 * The Primary according to the cluster state is always the source of the resync, so only the data
 * of the Secondary can be discarded. If a policy would discard the data of the Primary, an operator
 * must decide.
 */

import type { SplitBrainPolicy } from "../../config/types.ts";

/** The facts about one replica that the policies compare. */
export interface SplitSide {
  /** The number of blocks written since the replicas diverged. */
  readonly dirtyBlocks: number;
  /** The wall-clock time of the replica's promotion, or 0 if it is unknown. */
  readonly primarySince: number;
}

/** Whether the Secondary's data is discarded, and the reason for that decision. */
export interface SplitChoice {
  readonly discard: boolean;
  readonly reason: string;
}

export function afterSplitBrain(
  policy: SplitBrainPolicy,
  source: SplitSide,
  target: SplitSide,
): SplitChoice {
  switch (policy) {
    case "disconnect":
      return { discard: false, reason: "an operator must decide" };
    case "discard-zero-changes":
      return target.dirtyBlocks === 0
        ? { discard: true, reason: "the Secondary has no changes of its own" }
        : { discard: false, reason: "the Secondary has changes of its own" };
    case "discard-younger-primary":
      if (source.primarySince === 0 || target.primarySince === 0) {
        return { discard: false, reason: "it is unknown which replica became Primary first" };
      }
      return target.primarySince > source.primarySince
        ? { discard: true, reason: "the Secondary was promoted later" }
        : { discard: false, reason: "the Secondary was promoted earlier" };
    case "discard-least-changes":
      return target.dirtyBlocks < source.dirtyBlocks
        ? { discard: true, reason: "the Secondary has fewer changes" }
        : { discard: false, reason: "the Secondary has at least as many changes as the Primary" };
  }
}
