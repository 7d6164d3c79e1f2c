/**
 * Decides what the results of a resource's `health` test mean. A restart or a failover harms a service
 * that is only slow, so each needs more evidence than a report does. Pure.
 */
import type { Caveat } from "../caveat.ts";

/**
 * The result of one test. `excused` is a failure that is no sign of a hang: the service has answered
 * that it is busy, its storage is stalled, or the test could not be run.
 */
export type Outcome =
  | { readonly type: "passed" }
  | { readonly type: "failed" | "excused"; readonly reason: string };

/**
 * Whether this agent has just `started` the resource, or has `found` it running: after an adoption, a
 * restart by systemd or an administrator, or a change of the test.
 */
export type Origin = "started" | "found";

/** The settings of the resource, and what the rest of the agent knows. */
export interface Circumstances {
  readonly fall: number;
  readonly startTimeout: number;
  readonly hasRestartLeft: boolean;
  /** Whether the test has ever passed on this node. Otherwise the test itself may be at fault. */
  readonly isProven: boolean;
  /** Why the group must not fail over, or null. */
  whyNoFailover(): string | null;
}

/** The resource keeps running, or it has failed. */
export type Reaction =
  | { readonly action: "none"; readonly caveat: Caveat; readonly note?: string }
  | { readonly action: "restart" | "failover"; readonly reason: string };

/** The results of one resource since its start. */
export class HealthTally {
  readonly #origin: Origin;
  #hasPassed = false;
  /** When the failures before the first success began. */
  #waitsSince: number | undefined;
  #passedAt = -Infinity;
  #failures = 0;

  constructor(origin: Origin) {
    this.#origin = origin;
  }

  /** Whether a test is needed, if successful ones are to be `interval` milliseconds apart. */
  isDue(now: number, interval = 0): boolean {
    return now - this.#passedAt >= interval;
  }

  judge(now: number, outcome: Outcome, facts: Circumstances): Reaction {
    this.#passedAt = outcome.type === "passed" ? now : -Infinity;
    this.#hasPassed ||= outcome.type === "passed";
    if (outcome.type !== "failed") {
      [this.#failures, this.#waitsSince] = [0, undefined];
      const caveat = outcome.type === "excused"
        ? { doubt: `health check failed: ${outcome.reason}` }
        : {};
      return { action: "none", caveat };
    }
    const { reason } = outcome;
    if (this.#hasPassed) return this.#count(reason, facts);
    if (this.#origin === "found" && !facts.isProven) {
      const doubt = `its health check has never passed, and may be wrong: ${reason}`;
      return { action: "none", caveat: { doubt } };
    }
    if (now - (this.#waitsSince ??= now) >= facts.startTimeout) return this.#count(reason, facts);
    return { action: "none", caveat: { transition: `it does not answer yet: ${reason}` } };
  }

  #count(why: string, { fall, hasRestartLeft, isProven, whyNoFailover }: Circumstances): Reaction {
    if (++this.#failures < fall) {
      const note = `health check failed (${this.#failures} of ${fall}): ${why}`;
      // A single failure must not change the verdict, because `fall` exists to tolerate it.
      return { action: "none", caveat: this.#failures > 1 ? { doubt: note } : {}, note };
    }
    // A start on this node has just been tried, so another node is more likely to help.
    const hasNeverServed = !this.#hasPassed && this.#origin === "started";
    const reason = `health check failed${hasNeverServed ? " ever since its start" : ""}: ${why}`;
    if (hasRestartLeft && !hasNeverServed) return { action: "restart", reason };
    const bar = whyNoFailover();
    if (bar === null) {
      const limit = hasRestartLeft ? "" : "; its restart limit is reached";
      return { action: "failover", reason: reason + limit };
    }
    if (hasRestartLeft && isProven) return { action: "restart", reason };
    const failure = `${reason}; it keeps running because ${bar}`;
    const isNew = this.#failures === fall;
    return { action: "none", caveat: { failure }, ...(isNew && { note: failure }) };
  }
}
