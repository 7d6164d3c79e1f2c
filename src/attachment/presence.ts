/**
 * Tracks which instances a Primary must wait for. A cluster file system considers a node dead when
 * its heartbeat on the volume stops. So while an unresponsive instance can still return, the
 * Primary holds all requests, and no other node sees that the heartbeat has stopped.
 */
import type { RosterEntry } from "../protocol/shared.ts";
import { isInstance } from "../config/constraints/instances.ts";

/** The instances that use a volume, during one epoch of its Primary. Times are in milliseconds. */
export class Presence {
  limit: number;
  /**
   * The time of each instance's last message, or Infinity if the instance has not attached since it
   * was last without an owner.
   */
  readonly #heardAt = new Map<string, number>();

  /** An instance is missing after `limit` without a message. */
  constructor(limit: number) {
    this.limit = limit;
  }

  /**
   * Applies the newest group records. An instance that already has an owner at the first call
   * counts as missing until it is heard, because it may have used the previous Primary.
   */
  follow(users: readonly RosterEntry[]): void {
    const before = new Map(this.#heardAt);
    this.#heardAt.clear();
    for (const { group, owner } of users.filter(({ group }) => isInstance(group))) {
      this.#heardAt.set(group, owner === null ? Infinity : before.get(group) ?? -Infinity);
    }
  }

  /**
   * Starts the timeout of an instance that attaches for the first time. A missing instance stays
   * missing, because its admission does not prove that its requests arrive.
   */
  admitted(group: string, now: number): void {
    if (this.#heardAt.get(group) === Infinity) this.#heardAt.set(group, now);
  }

  /** Restarts the timeout of an instance whose requests are known to reach the Primary. */
  heard(group: string, now: number): void {
    if (this.#heardAt.has(group)) this.#heardAt.set(group, now);
  }

  /** The group's connection has ended. */
  lost(group: string): void {
    if (Number.isFinite(this.#heardAt.get(group))) this.#heardAt.set(group, -Infinity);
  }

  /** Whether all requests must wait for this group. */
  isMissing(group: string, now: number): boolean {
    return now - (this.#heardAt.get(group) ?? Infinity) >= this.limit;
  }

  /** Whether no instance is missing. */
  isComplete(now: number): boolean {
    for (const at of this.#heardAt.values()) if (now - at >= this.limit) return false;
    return true;
  }

  /** The time until which no instance can be missing through silence. It is at most `limit` away. */
  completeUntil(now: number): number {
    let oldest = now;
    for (const at of this.#heardAt.values()) oldest = Math.min(oldest, at);
    return oldest + this.limit;
  }
}
