/**
 * Compares keepalived's weights with its priorities. keepalived adds them up, whereas a score takes
 * precedence over `prefer`. Both choose the same node if every difference that the weights can make
 * is greater than the differences between the priorities.
 */

/** The settings of one node for an instance. */
export interface Rank {
  /** The priority while all tests of the node pass. */
  readonly priority: number;
  /** The priority while all its weighted tests fail. */
  readonly lowest: number;
  /** Whether the weights alone would take the priority out of its range. */
  readonly isLimited: boolean;
  /** `never` for nopreempt, a duration for preempt_delay, otherwise `now`. */
  readonly failback: string;
}

/** Whether the weights could move the addresses, and how the translation differs. */
export interface Effect {
  readonly moves: boolean;
  readonly notes: readonly string[];
}

/** keepalived limits weights and effective priorities to this value. */
export const MAX_PRIORITY = 254;

/** The priority of the node that owns the addresses (RFC 5798, section 5.2.4). */
export const OWNER_PRIORITY = 255;

/** Applies the weights of a node's tests to its configured priority. */
export function rangeOf(configured: number, weights: readonly number[]): Omit<Rank, "failback"> {
  if (configured === OWNER_PRIORITY) {
    return { priority: configured, lowest: configured, isLimited: false };
  }
  const best = weights.reduce((sum, weight) => sum + Math.max(0, weight), configured);
  const worst = weights.reduce((sum, weight) => sum + Math.min(0, weight), configured);
  const isLimited = best > MAX_PRIORITY || worst < 1;
  return { priority: Math.min(best, MAX_PRIORITY), lowest: Math.max(worst, 1), isLimited };
}

/** The advice that is appended to the report about a weight that had no effect in keepalived. */
export const ONLY_REPORTED =
  "The check has weight = 0, so its failure is only reported. To move the group, give it a higher weight";

/** `ranks` is sorted by descending priority. `weights` have keepalived's signs. */
export function effectOf(ranks: readonly Rank[], weights: readonly number[]): Effect {
  if (ranks.length < 2) {
    return {
      moves: true,
      notes: [
        "a failing check moves the group. keepalived did so only if the weight exceeded the difference between the priorities; import the keepalived.conf of every node",
      ],
    };
  }
  const idle = (why: string) => ({
    moves: false,
    notes: [`the weight never moved the addresses, because ${why}. ${ONLY_REPORTED}`],
  });
  if (ranks.slice(1).every(({ failback }) => failback === "never")) return idle("of nopreempt");
  const canFall = ({ lowest }: Rank, index: number) => lowest < ranks[index + 1]!.priority;
  if (!ranks.slice(0, -1).some(canFall)) {
    return idle("it does not exceed the difference between the priorities");
  }
  const highest = ranks[0]!.priority;
  const lowest = ranks.at(-1)!.priority;
  const exceptions = [
    smallestDifference(weights) <= highest - lowest &&
    `ignored differences that did not exceed those between the priorities (up to ${
      highest - lowest
    })`,
    ranks.some(({ failback }) => failback !== "now") && "also observed nopreempt and preempt_delay",
    ranks.some(({ isLimited }) => isLimited) &&
    `limited priorities to the range from 1 to ${MAX_PRIORITY}`,
  ].filter(Boolean);
  return {
    moves: true,
    notes: exceptions.map((how) =>
      `the group moves as soon as another node has better check results, whereas keepalived ${how}`
    ),
  };
}

/** The smallest positive difference between the scores of two nodes. */
function smallestDifference(weights: readonly number[]): number {
  // With too many combinations to try, assume the worst case. At most, that causes a needless
  // warning.
  if (weights.length > 16) return 1;
  let sums = new Set([0]);
  for (const weight of weights) {
    sums = new Set([...sums].flatMap((sum) => [sum, sum + weight, sum - weight]));
  }
  return Math.min(...[...sums].filter((sum) => sum > 0));
}
