/**
 * The runner's part in the retries of a failed group that no other node can run. The cluster core
 * orders each retry (`cluster/groups/retries.ts`). Pure.
 */
import { mountPointOf, providesVolume } from "../../config/constraints/kind_traits.ts";
import { isBind } from "../../config/groups/bind_mounts.ts";
import { isProvided } from "../../config/resource_types.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { FailureFacts } from "../../protocol/failure.ts";
import type { RunnerEffect, Slot } from "./runner_types.ts";

/** Whether each start of a resource may check a file system, call a cloud or boot a guest. */
export function isCostlyToStart(resource: ResourceConfig): boolean {
  if (resource.kind === "mount") return !isBind(resource) && resource.fsck !== "never";
  return resource.kind === "vm" || isProvided(resource) || mountPointOf(resource) !== undefined;
}

/** The index of the first resource that a retry must stop, given that all from `rewind` must. */
export function retryIndex(slots: readonly Slot[], rewind: number): number {
  const failed = slots.findIndex(({ state }) => state === "failed");
  return failed < 0 ? rewind : Math.min(failed, rewind);
}

/**
 * States how a group that has failed could be retried. A retry repeats the starts of the failed
 * resource and of the later ones, unless the group has not reached them.
 */
export function retryFacts(
  slots: readonly Slot[],
  rewind: number,
  isHard: boolean,
): Pick<FailureFacts, "retry"> {
  if (isHard) return { retry: "never" };
  const repeated = slots.slice(retryIndex(slots, rewind))
    .filter(({ state, operation }) => state !== "stopped" || operation !== null);
  // Each new attachment disturbs the other users, and the ban ends when the Primary is reachable.
  if (repeated[0]?.config.kind === "attachment") return { retry: "never" };
  // A volume starts only once in each epoch.
  if (repeated.some(({ config }) => providesVolume(config.kind))) return {};
  return { retry: repeated.some(({ config }) => config.isCostly) ? "late" : "soon" };
}

/** The steps of each retry would flood the event log. The core logs a failure that has a new reason. */
export function quieted(effect: RunnerEffect): RunnerEffect {
  const isRoutine = effect.type === "note" && effect.rule !== "stop-unclean";
  return isRoutine ? { ...effect, level: "debug" } : effect;
}

/**
 * Many broken services start successfully and exit a moment later, or never answer. If that counted
 * as a recovery, each retry would send alerts and run hooks. A retried group therefore counts as
 * started only when it has run for a while, and each resource has then passed a health check.
 */
export class Probation {
  /** When the health checks are due, or null while a resource is down. */
  #checksAt: number | null = null;
  #isDue = false;
  readonly #length: number;

  constructor(length: number) {
    this.#length = length;
  }

  /** The time at which {@linkcode isPassed} must be called again, or Infinity. */
  get wakeAt(): number {
    return this.#isDue ? Infinity : this.#checksAt ?? Infinity;
  }

  /** Called when any resource has started. */
  reset(): void {
    this.#checksAt = null;
  }

  /** Called in each step in which all resources are up. The first call schedules the checks. */
  isPassed(slots: readonly Slot[], now: number): boolean {
    const checked = slots.filter(({ state, config }) =>
      state !== "stopped" && config.monitorInterval > 0
    );
    if (this.#checksAt === null) {
      this.#checksAt = now + this.#length;
      for (const slot of checked) slot.nextMonitor = this.#checksAt;
    }
    const checksAt = this.#checksAt;
    this.#isDue = now >= checksAt;
    return this.#isDue && checked.every(({ passedAt }) => passedAt >= checksAt) &&
      slots.every(({ pending }) => pending === null);
  }
}
