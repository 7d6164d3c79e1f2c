/**
 * The proposer of a CASPaxos register, exactly as in the paper (Rystsov 2018).
 *
 * **The problem.** The nodes must agree on one record for each group, although messages are lost
 * and a proposer can die at any step. A value is *chosen* as soon as a quorum has accepted it, even
 * if no node knows that yet. Asking a majority and writing a new value is therefore not enough,
 * because the write could replace a chosen value on which another node has already acted.
 *
 * **The solution.** PREPARE asks the voters to promise that they accept no lower ballot, and to
 * report what they have accepted. Among enough promises, the value with the highest ballot is the
 * newest that may have been chosen. A change is proposed only if that value has the version on
 * which the change is based. A newer value is first completed with an ACCEPT, unless the promises
 * already prove that it is chosen.
 *
 * **An example** with the voters a, b and w. Version 7 names a as the owner, and both replicas as
 * up to date.
 * 1. Node a proposes version 8, which removes b's replica from the in-sync set. The voters a and w
 *    accept it. Node a acknowledges a write that b lacks, and dies. Node b has received nothing.
 * 2. Node b wants to take the group, based on version 7, and sends PREPARE with a higher ballot.
 * 3. Its own voter reports version 7, and w reports version 8. Node b cannot tell whether a has
 *    accepted version 8, so it assumes that the value may be chosen.
 * 4. Node b sends ACCEPT for version 8 in place of its take. It now knows that its replica is out
 *    of date, and does not take the group.
 *
 * **Invariants.**
 * - Any two quorums share a voter that has kept its state. In step 3, this is w.
 * - A voter makes a promise or an acceptance durable before it answers (`acceptor.ts`).
 * - A change is built only on the version that it expects, so it works like a compare-and-swap.
 * - A failed attempt proves nothing, because any later reader may complete its value.
 *
 * A {@linkcode Strategy} decides which voters to ask, which promises count, how many are enough and
 * which value wins. It covers two-node clusters, voter changes and eras. The mode `survivor` gives
 * up the first invariant during a partition.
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
