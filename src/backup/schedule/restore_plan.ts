/** Decides when a restore test is due or overdue. Intervals are measured with the time since boot. */
import { Ages, type Moment } from "../../snapshot/ages.ts";
import type { RestoreTestStatus } from "../../status/backup_status.ts";
import type { RestoreRecord } from "./restore_record.ts";

/** Milliseconds until the first retry after a failure, and after finding no backup. */
const RETRY = { failed: 900_000, postponed: 60_000 } as const;

/** The restore tests of one volume on this node. */
export class RestorePlan {
  readonly #every: number;
  readonly #ages = new Ages();
  #record: RestoreRecord = {};
  /** A failure counts even if it could not be written to the record. */
  #failure: { readonly why: string; readonly delay: number } | null = null;
  #duty: { readonly since: number; hasTried: boolean } | null = null;
  #isRunning = false;
  #retryAt = -Infinity;

  /** Without `every`, only the results of manual tests are reported. */
  constructor(every = Infinity) {
    this.#every = every;
  }

  /** Returns whether a test must begin now. Its end must be reported with `ended`. */
  begins(record: RestoreRecord, isResponsible: boolean, now: Moment): boolean {
    if (record.passedAt !== this.#record.passedAt) this.#failure = null;
    this.#record = record;
    this.#ages.observe(record.passedAt === undefined ? [] : [{ at: record.passedAt }], now);
    const hasFailed = this.#why !== undefined;
    // A node keeps the duty until its own test passes, so that a failover does not hide a failure.
    const isOnDuty = this.#every < Infinity && (isResponsible || hasFailed);
    const before = this.#duty;
    this.#duty = isOnDuty ? before ?? { since: now.uptime, hasTried: false } : null;
    // The first check is skipped, because the replicas may still be connecting.
    if (before === null || !isOnDuty || this.#isRunning || now.uptime < this.#retryAt) return false;
    return this.#isRunning = hasFailed || (this.#age(now) ?? Infinity) >= this.#every;
  }

  /** `failure` is null if the test has passed, or if there was no backup yet. */
  ended(failure: string | null, { uptime }: Moment): void {
    const backoff = this.#failure === null ? RETRY.failed : 2 * this.#failure.delay;
    const delay = Math.min(this.#every, failure === null ? RETRY.postponed : backoff);
    if (failure !== null) this.#failure = { why: failure, delay };
    this.#retryAt = uptime + delay;
    this.#isRunning = false;
    if (this.#duty !== null) this.#duty.hasTried = true;
  }

  /** Undefined if this node has neither the duty nor a result. */
  status(now: Moment): RestoreTestStatus | undefined {
    const [{ passedAt = null, backup = null }, duty, failure] = [
      this.#record,
      this.#duty,
      this.#why,
    ];
    if (duty === null && passedAt === null && failure === undefined) return undefined;
    const onDuty = duty === null ? 0 : now.uptime - duty.since;
    // The result of a node that has just taken over is old, because the other node ran the tests.
    const age = Math.min(this.#age(now) ?? onDuty, duty?.hasTried ? Infinity : onDuty);
    return {
      passedAt,
      backup,
      running: this.#isRunning,
      overdue: age > 2 * this.#every,
      ...(failure !== undefined && { failure }),
    };
  }

  get #why(): string | undefined {
    return this.#record.failure ?? this.#failure?.why;
  }

  #age(now: Moment): number | undefined {
    const { passedAt } = this.#record;
    return passedAt === undefined ? undefined : this.#ages.of(passedAt, now);
  }
}
