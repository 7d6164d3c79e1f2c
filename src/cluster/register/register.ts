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
import type { Attempt, Change, Electorate, Found } from "../state/register_state.ts";

/** What the promises that count show. */
export type Shown =
  /** The value of the highest ballot; null: nothing was ever accepted. */
  | { readonly newest: Found }
  /** This is to be proposed, whatever was asked for. */
  | { readonly instead: Proposal }
  /** Others decide now: the operation begins anew with them. */
  | { readonly voters: Electorate };

/** What changes from one quorum to another. */
export interface Strategy {
  /** Whether too few promises are enough together with the blank answers. Default: if all answered. */
  hasEnoughAnswers?(attempt: Attempt): boolean;
  /** The promises to go by; null: better ones may still come. */
  counted(attempt: Attempt): readonly Found[] | null;
  /** What these show. */
  shown(attempt: Attempt, counted: readonly Found[]): Shown;
  /** Whether a value is chosen because all promises agree on it. */
  isProven(attempt: Attempt, found: NonNullable<Found>): boolean;
  /** Whether the voters that were asked may complete the value. */
  mayComplete(attempt: Attempt, found: NonNullable<Found>): boolean;
  /** Whom an ACCEPT goes to now. */
  recipients(attempt: Attempt, proposal: Proposal): ReadonlySet<string>;
  /** Counts an ACCEPTED. `more`: ACCEPT goes to others now; `chosen`: it was the last one needed. */
  accepted(attempt: Attempt, from: string, voterId: string): {
    readonly more: boolean;
    readonly chosen: boolean;
  };
}

/** What comes after a promise. */
export type Next =
  /** More promises, or the moment from which the change may be proposed. */
  | { readonly next: "wait" }
  /** The value that the change expects is chosen, or is by what follows: the change is drafted. */
  | { readonly next: "change"; readonly change: Change }
  /** ACCEPT for a value that somebody else proposed. */
  | { readonly next: "complete"; readonly proposal: Proposal }
  /** Known chosen, without another message. */
  | { readonly next: "known"; readonly found: Found }
  | { readonly next: "restart"; readonly voters: Electorate }
  /** The voters hold an older version than was known chosen. */
  | { readonly next: "older"; readonly version: number }
  | { readonly next: "fail"; readonly why: Refused["why"] };

const WAIT: Next = { next: "wait" };
const NO_STATE: Next = { next: "fail", why: "noState" };

/** What comes after a promise; `empty`: the version of a register in which nothing was accepted. */
export function afterPromise(attempt: Attempt, empty: number, strategy: Strategy): Next {
  const { change, promises, blank, refused, electorate: { needed, voters } } = attempt;
  // Who holds nothing adds nothing: but once everybody has answered, nothing can be hidden any more.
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
