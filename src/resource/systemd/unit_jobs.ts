/**
 * Follows the jobs that others have given to a running unit, as with `systemctl restart`. A unit is
 * judged only when its job has ended or is overdue. The time between the stop and the start of a
 * package upgrade counts as such a job. Pure.
 */

import type { ResourceBase } from "../../config/types.ts";
import type { UnitState } from "./systemctl.ts";

type Observed = Pick<UnitState, "ActiveState" | "Job" | "ActiveEnterTimestampMonotonic">;
type Limits = Pick<ResourceBase, "startTimeout" | "stopTimeout">;

/** A job that has not ended yet. */
export interface PendingJob {
  /** Whether the unit serves meanwhile, as in a reload. */
  readonly serves: boolean;
  /** Describes the job for the status. */
  readonly activity: string;
  /** Describes the timeout that the job has exceeded, if any. */
  readonly overdue: string | null;
}

const RELOADING: readonly string[] = ["reloading", "refreshing"];

/** The jobs of one unit. */
export class UnitJobs {
  /** When each state was first seen since the unit was last known to be active. */
  readonly #since = new Map<string, number>();
  #activation = "";
  #reload = "";

  /** Whether a job has been seen since the unit was last active. */
  get isPending(): boolean {
    return this.#since.size > 0;
  }

  /**
   * Returns null if the state of the unit is final. A restart is one job from the stop to the end of
   * the start, also if it was propagated from another unit. `isUpgrading` means that the unit has
   * stopped cleanly, and that a package manager is running. For a unit that `restartsItself`, the
   * end of a run counts as a job too.
   */
  observe(
    state: Observed,
    isUpgrading: boolean,
    now: number,
    limits: Limits,
    restartsItself = false,
  ): PendingJob | null {
    const { ActiveState, Job, ActiveEnterTimestampMonotonic: activation } = state;
    const serves = RELOADING.includes(ActiveState);
    const isPending = serves || isUpgrading || ActiveState !== "active" && Number(Job) > 0 ||
      restartsItself && ActiveState === "deactivating";
    const reload = serves ? Job : "";
    // Successive restarts each get the full time. Successive starts that fail do not.
    if (ActiveState === "active" || activation !== this.#activation || reload !== this.#reload) {
      this.#since.clear();
    }
    [this.#activation, this.#reload] = [activation, reload];
    if (!isPending) return null;
    if (!this.#since.has(ActiveState)) this.#since.set(ActiveState, now);
    const [limit, name] = limitOf(ActiveState, limits);
    const isOverdue = now - this.#since.get(ActiveState)! >= limit;
    const [activity, delay] = isUpgrading
      ? ["it is stopped while packages are installed", "the package manager has not finished"]
      : ["systemd is restarting or stopping it", "its job in systemd has not finished"];
    const overdue = `${delay} within ${limit / 1000} s (${name})`;
    return { serves, activity, overdue: isOverdue ? overdue : null };
  }
}

/** Whether a unit is down without a job, and systemd has recorded no failure. */
export function hasStoppedCleanly({ ActiveState, Job, Result }: UnitState): boolean {
  return ActiveState === "inactive" && !(Number(Job) > 0) && Result === "success";
}

function limitOf(state: string, { startTimeout, stopTimeout }: Limits): [number, string] {
  if (state === "deactivating") return [stopTimeout, "stop_timeout"];
  if (state === "activating" || RELOADING.includes(state)) return [startTimeout, "start_timeout"];
  // The unit waits for other units to stop and start, or for the package manager.
  return [stopTimeout + startTimeout, "stop_timeout plus start_timeout"];
}
