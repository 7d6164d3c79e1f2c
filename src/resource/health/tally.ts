/**
 * Decides what the results of a resource's `health` test mean. A restart or a failover harms a service
 * that is only slow, so each needs more evidence than a report does. Pure.
 */
import type { Efforts } from "../../os/process/effort.ts";
import type { Caveat } from "../caveat.ts";
import type { Attempt } from "./start_time.ts";
import { WorkMeter } from "./work.ts";

/**
 * The milliseconds for which an idle service may fail its tests after a start. With the default
 * interval before the first test, this ends 35 s after the start.
 */
export const FIRST_ANSWER_TIME = 30_000;

/**
 * The result of one test. `excused` is a failure that is no sign of a hang: the service has reacted or
 * serves other clients, its storage is stalled, or the test could not be run.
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
  /** When the test began. */
  readonly began: number;
  readonly fall: number;
  readonly startTimeout: number;
  /** The milliseconds for which the service may fail its tests after a start without visible work. */
  readonly idleTime: number;
  readonly hasRestartLeft: boolean;
  /** Whether the test has ever passed on this node. Otherwise the test itself may be at fault. */
  readonly isProven: boolean;
  /** Whether another node could run the group. */
  readonly canFailOver: boolean;
  /** Why the group must not fail over again, or null. */
  readonly failoverLimit: string | null;
  /** The efforts of the processes that may still be starting, or null if they tell nothing. */
  readonly efforts: Efforts | null;
}

/**
 * The repair of a hang. A failed test shows that the group does not answer, and not which resource
 * is at fault. If a restart of the tested resource has not helped, the repair therefore includes all
 * services of the group.
 */
export type HangRepair = "restart" | "restartGroup" | "failover";

/** The resource keeps running, or it has failed. */
export type Reaction =
  | { readonly action: "none"; readonly caveat: Caveat; readonly note?: string }
  | { readonly action: HangRepair; readonly reason: string };

/** The results of one resource since its start. */
export class HealthTally {
  readonly #origin: Origin;
  #hasPassed = false;
  readonly #leastTime: number;
  /** When the failures before the first success began, and the work that was done since. */
  #wait: { readonly since: number; readonly meter: WorkMeter } | undefined;
  #passedAt = -Infinity;
  #failures = 0;

  /** @param leastTime the milliseconds for a service that works, if its start timeout is shorter */
  constructor(origin: Origin, leastTime = 0) {
    this.#origin = origin;
    this.#leastTime = leastTime;
  }

  /** Whether the service has answered since its start. */
  get hasPassed(): boolean {
    return this.#hasPassed;
  }

  /** Whether this agent has started the service, and it has not answered since. */
  get hasNeverServed(): boolean {
    return !this.#hasPassed && this.#origin === "started";
  }

  /** The wait for the first answer, if it is given up now. Null if the service has answered. */
  failedAttempt(now: number): Attempt | null {
    if (this.#wait === undefined) return null;
    const { since, meter } = this.#wait;
    return { duration: now - since, end: meter.isStillWorking(now) ? "working" : "idle" };
  }

  /** Whether a test is needed, if successful ones are to be `interval` milliseconds apart. */
  isDue(now: number, interval = 0): boolean {
    return now - this.#passedAt >= interval;
  }

  judge(now: number, outcome: Outcome, facts: Circumstances): Reaction {
    this.#passedAt = outcome.type === "passed" ? now : -Infinity;
    this.#hasPassed ||= outcome.type === "passed";
    if (outcome.type !== "failed") {
      [this.#failures, this.#wait] = [0, undefined];
      const caveat = outcome.type === "excused"
        ? { doubt: `health check failed: ${outcome.reason}` }
        : {};
      return { action: "none", caveat };
    }
    const { reason } = outcome;
    if (!this.#hasPassed && this.#origin === "found" && !facts.isProven) {
      const doubt = `its health check has never passed, and may be wrong: ${reason}`;
      return { action: "none", caveat: { doubt } };
    }
    this.#failures++;
    if (!this.#hasPassed && (this.#mayBeStarting(now, facts) || this.#failures < facts.fall)) {
      this.#failures = Math.min(this.#failures, facts.fall - 1);
      return { action: "none", caveat: { transition: `it does not answer yet: ${reason}` } };
    }
    if (this.#failures >= facts.fall) return this.#repair(reason, facts);
    const note = `health check failed (${this.#failures} of ${facts.fall}): ${reason}`;
    // A single failure must not change the verdict, because `fall` exists to tolerate it.
    return { action: "none", caveat: this.#failures > 1 ? { doubt: note } : {}, note };
  }

  #mayBeStarting(now: number, facts: Circumstances): boolean {
    const { began, efforts, startTimeout, idleTime } = facts;
    const { since, meter } = this.#wait ??= { since: began, meter: new WorkMeter(began) };
    meter.observe(now, efforts);
    return now - since < Math.max(startTimeout, this.#leastTime) && meter.idleTime(now) < idleTime;
  }

  #repair(why: string, facts: Circumstances): Reaction {
    const { fall, hasRestartLeft, isProven, canFailOver, failoverLimit } = facts;
    // A start of this resource has just been tried, so the fault is probably elsewhere.
    const { hasNeverServed } = this;
    const reason = `health check failed${hasNeverServed ? " ever since its start" : ""}: ${why}`;
    if (hasRestartLeft && !hasNeverServed) return { action: "restart", reason };
    // A failed group that no other node takes is restarted without end, which a wrong test must not cause.
    const bar = canFailOver ? failoverLimit : isProven ? null : "no other node can run the group";
    if (bar === null) {
      const limit = hasRestartLeft ? "" : "; its restart limit is reached";
      return { action: "failover", reason: reason + limit };
    }
    if (hasRestartLeft && isProven) return { action: "restartGroup", reason };
    const failure = `${reason}; it keeps running because ${bar}`;
    const isNew = this.#failures === fall;
    return { action: "none", caveat: { failure }, ...(isNew && { note: failure }) };
  }
}
