/** The order of ballots, and the comparison of the agent processes that they name. */
import type { Ballot, NodeIncarnation } from "./messages.ts";

/**
 * Compares ballots by number, then by node name, then by incarnation. The result is negative if `a`
 * is lower.
 */
export function compareBallots(a: Ballot, b: Ballot): number {
  if (a.n !== b.n) return a.n - b.n;
  if (a.node !== b.node) return a.node < b.node ? -1 : 1;
  return a.incarnation - b.incarnation;
}

/** Whether two ballots are equal. Two absent ballots count as equal. */
export function sameBallot(a: Ballot | null | undefined, b: Ballot | null | undefined): boolean {
  if (!a || !b) return !a && !b;
  return compareBallots(a, b) === 0;
}

/** Whether both values identify the same agent process. */
export function sameIncarnation(
  a: NodeIncarnation | null | undefined,
  b: NodeIncarnation | null | undefined,
): boolean {
  return !!a && !!b && a.node === b.node && a.incarnation === b.incarnation;
}

/** Formats a ballot for the event log. */
export function formatBallot(ballot: Ballot): string {
  return `${ballot.n}.${ballot.node}.${ballot.incarnation}`;
}
