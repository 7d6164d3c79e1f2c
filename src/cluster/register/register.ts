/**
 * The proposer of a CASPaxos register, exactly as in the paper (Rystsov 2018). The code is pure.
 *
 * PREPARE asks the voters for promises. When enough have arrived, the value with the highest ballot
 * is the newest that may have been chosen. A change is built on that value if it is the value that
 * the change expects. Any other value is completed with its own ACCEPT, unless all promises already
 * agree on it. A value is chosen once enough voters have accepted it.
 *
 * A {@linkcode Strategy} decides which voters to ask, which promises count, how many are enough and
 * which value wins. It covers two-node clusters, voter changes and eras.
 */
import { sameBallot } from "../../protocol/ballot.ts";
import type { Proposal, Refused } from "../../protocol/messages.ts";
import type { AcceptedValue, Attempt, Change, Electorate } from "../state/register_state.ts";

/** The conclusion that a strategy draws from the counted promises. */
export type PromiseResult =
  /** The accepted value with the highest ballot, or null if no voter has accepted a value. */
  | { readonly newest: AcceptedValue }
  /** This value must be proposed in place of the requested operation. */
  | { readonly instead: Proposal }
  /** The voter list has changed, so the operation must restart with these voters. */
  | { readonly voters: Electorate };

/** The rules that differ between kinds of quorum. */
export interface Strategy {
  /** Whether too few promises are enough together with the blank answers. Default: if all answered. */
  hasEnoughAnswers?(attempt: Attempt): boolean;
  /** Selects the promises to use, or returns null to wait for more. */
  counted(attempt: Attempt): readonly AcceptedValue[] | null;
  /** Draws the conclusion from the selected promises. */
  shown(attempt: Attempt, counted: readonly AcceptedValue[]): PromiseResult;
  /** Whether the agreement of all promises on this value proves that it is chosen. */
  isProven(attempt: Attempt, found: NonNullable<AcceptedValue>): boolean;
  /** Whether the attempt's voters may complete this partly accepted value. */
  mayComplete(attempt: Attempt, found: NonNullable<AcceptedValue>): boolean;
  /** Returns the nodes to which the ACCEPT is sent now. */
  recipients(attempt: Attempt, proposal: Proposal): ReadonlySet<string>;
  /**
   * Counts an ACCEPTED. `more` means that further nodes must now receive the ACCEPT, and `chosen`
   * that the quorum is complete.
   */
  accepted(attempt: Attempt, from: string, voterId: string): {
    readonly more: boolean;
    readonly chosen: boolean;
  };
}

/** The proposer's next step after it has received a promise. */
export type ProposerStep =
  /** Wait for more promises, or until the change may be proposed. */
  | { readonly next: "wait" }
  /** The promises show the version that the change expects, so build and propose the new value. */
  | { readonly next: "change"; readonly change: Change }
  /** Send an ACCEPT for a value that an earlier attempt or another node proposed. */
  | { readonly next: "complete"; readonly proposal: Proposal }
  /** The value is known to be chosen, and no further message is needed. */
  | { readonly next: "known"; readonly found: AcceptedValue }
  | { readonly next: "restart"; readonly voters: Electorate }
  /** The voters hold an older version than the one that was known to be chosen. */
  | { readonly next: "older"; readonly version: number }
  | { readonly next: "fail"; readonly why: Refused["why"] };

const WAIT: ProposerStep = { next: "wait" };
const NO_STATE: ProposerStep = { next: "fail", why: "noState" };

/**
 * Determines the proposer's next step. `empty` is the version of a register that has no accepted
 * value.
 */
export function afterPromise(attempt: Attempt, empty: number, strategy: Strategy): ProposerStep {
  const { change, promises, blank, refused, electorate: { needed, voters } } = attempt;
  // A voter without state does not count towards the quorum. Once every voter has answered,
  // however, no stored value can have been missed.
  const isEnough = promises.size >= needed ||
    (strategy.hasEnoughAnswers?.(attempt) ?? promises.size + blank.size === voters.length);
  if (!isEnough) {
    return promises.size + blank.size + refused.size === voters.length ? NO_STATE : WAIT;
  }
  const counted = strategy.counted(attempt);
  if (counted === null) return WAIT;
  const shown = strategy.shown(attempt, counted);
  if ("instead" in shown) return { next: "complete", proposal: shown.instead };
  if ("voters" in shown) return { next: "restart", voters: shown.voters };
  const { newest } = shown;
  const version = newest?.proposal.value.version ?? empty;
  if (change !== null && version === change.baseVersion) {
    return change.mayAccept?.() ?? true ? { next: "change", change } : WAIT;
  }
  if (change !== null && version < change.baseVersion) return { next: "older", version };
  const agreed = counted.every((found) => sameBallot(found?.ballot, newest?.ballot));
  if (newest === null || agreed && strategy.isProven(attempt, newest)) {
    return { next: "known", found: newest };
  }
  return strategy.mayComplete(attempt, newest)
    ? { next: "complete", proposal: newest.proposal }
    : NO_STATE;
}
