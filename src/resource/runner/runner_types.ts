/** The events and effects of a group's runner, and the states of a resource. */

import type { GroupConfig, ResourceBase, ResourceConfig } from "../../config/types.ts";
import type { Rule } from "../../explanations/rules.ts";
import type { FailureFacts } from "../../protocol/failure.ts";
import type { Caveat } from "../caveat.ts";
import type { HangRepair } from "../health/tally.ts";

/** Milliseconds for an aborted operation to finish before the runner stops waiting for it. */
export const ABORT_GRACE = 5_000;
/**
 * The delay before the second restart in place, in milliseconds. It doubles with each further
 * restart.
 */
export const FIRST_BACKOFF_MS = 1_000;
/** Longest pause before a restart in place, in milliseconds. */
export const MAX_BACKOFF_MS = 30_000;

/** The pause before the n-th restart in place, in milliseconds. */
export function backoff(nth: number): number {
  return nth === 1 ? 0 : Math.min(FIRST_BACKOFF_MS * 2 ** (nth - 2), MAX_BACKOFF_MS);
}

/** The properties of a resource that the state machine needs. */
export interface RunnerResource extends ResourceBase {
  readonly kind: ResourceConfig["kind"];
  /** Whether the resource must be withdrawn immediately when the lease is lost. */
  readonly suspends: boolean;
  /** Whether the resource provides a device or files to the resources after it. */
  readonly isStorage?: boolean;
  /** Whether its start is too costly or harmful to be repeated every few seconds. */
  readonly isCostly?: boolean;
}

/** State of a resource, as `status` shows it. */
export type ResourceState =
  | "stopped"
  | "starting"
  | "running"
  | "suspended"
  | "stopping"
  | "failed"
  /** The resource survived a forced stop, and may still be running. */
  | "unclean";

/**
 * The state in which the next agent process receives a resource. It adopts one that is `left`, and
 * stops one that is `interrupted` before it starts that resource again.
 */
export type Standing = "left" | "interrupted" | "stopped";

/** The entry of one resource in the status document. */
export interface ResourceStatus extends Caveat {
  readonly id: string;
  readonly kind: ResourceConfig["kind"];
  readonly state: ResourceState;
  /** Restarts in place after a failure, since the agent started. Absent if there were none. */
  readonly restarts?: number;
  /** The restarts of the last 24 hours that no cleanup has cleared. */
  readonly recentRestarts?: number;
  /** With `failure`: the lines of its output or journal that probably show the cause. */
  readonly output?: readonly string[];
  /** Set if it is running, and its `health` test has passed since its start. */
  readonly healthPassed?: boolean;
  /** Set if `failure` quotes no program. */
  readonly public?: boolean;
}

/** The input events of the runner. */
export type RunnerEvent =
  /** Starts the resources whose indices are in `only`, or all resources if it is absent. */
  | { readonly type: "start"; readonly only?: readonly number[] }
  | { readonly type: "stop"; readonly forced: boolean }
  /** Continues after a failure. The resources from index `from` restart even if they are running. */
  | ({ readonly type: "retry"; readonly from?: number } & Retry)
  /**
   * The previous agent process left the resources running, or in these `standings`. A following
   * start adopts them, and a stop stops them.
   */
  | { readonly type: "adopt"; readonly standings?: readonly Standing[] | undefined }
  /** Stops the resources from index `from` onwards and replaces them; answered by `replaced`. */
  | ({ readonly type: "replace" } & Replacement)
  /** Gives the resources before index `from` their new settings, and stops nothing. */
  | ({ readonly type: "tune" } & Replacement)
  | { readonly type: "suspend" }
  | { readonly type: "resume" }
  /** An administrator has repaired something, so the failed resources are checked at once. */
  | { readonly type: "recheck" }
  /**
   * Turns maintenance mode on or off. While it is on, failures are reported but not acted on. With
   * `isBlocked`, the resources may be waiting for locks, so they are not checked either. A failed
   * start or stop is repeated after the hold, and an orderly stop of the group waits for its end.
   */
  | { readonly type: "hold"; readonly on: boolean; readonly isBlocked?: boolean }
  /**
   * An operation has finished. `failure` is its error, if any. `unclean` means that the resource
   * stopped but may have lost data, so the group must not be released as cleanly stopped.
   */
  | {
    readonly type: "finished";
    readonly operation: number;
    readonly failure?: string;
    /** A text that quotes no program. It vouches for `failure` only if the two are equal. */
    readonly diagnosis?: string;
    readonly unclean?: boolean;
    /** A restart in place cannot fix this failure. */
    readonly hard?: boolean;
    /** The failure is a hang that the `health` test has confirmed, and needs this repair. */
    readonly hang?: HangRepair;
    /** The failure has been observed often enough, so `fall` does not apply. */
    readonly isConfirmed?: boolean;
    /** The next health check is due at once. */
    readonly isUrgent?: boolean;
    readonly caveat?: Caveat;
  }
  /** A running resource has exited unexpectedly, or could not be resumed. */
  | { readonly type: "died"; readonly resource: number; readonly reason: string }
  /**
   * These resources were killed or failed to start because the lease expired. They are restarted
   * without counting a failure.
   */
  | { readonly type: "lost"; readonly resources: readonly number[] }
  /** The operation needs more time, for example because it has waited for something else. */
  | { readonly type: "stalled"; readonly operation: number; readonly milliseconds: number }
  /** The service of a stop with `ifIdle: "forcedStop"` does no work. */
  | { readonly type: "idle"; readonly operation: number }
  | { readonly type: "tick" };

/** The cluster core's order to retry a failed group. See the effect `retry` in `protocol/events.ts`. */
export interface Retry {
  readonly after: number;
  readonly probation: number;
}

/** The complete new list of resources, and the index of the first one that must be restarted. */
export interface Replacement {
  readonly from: number;
  readonly resources: readonly RunnerResource[];
}

/** The result of an operation. */
export type Finished = Omit<Extract<RunnerEvent, { type: "finished" }>, "type" | "operation">;

/** The event that starts a group. */
export type Start = Extract<RunnerEvent, { type: "start" }>;

/** Returns the start event for a group. If `part` is given, only those volumes are started. */
export function startOf(config: GroupConfig, part?: readonly string[]): RunnerEvent {
  if (part === undefined) return { type: "start" };
  const only = config.resources.flatMap((resource, index) =>
    resource.kind === "volume" && part.includes(resource.volume) ? [index] : []
  );
  return { type: "start", only };
}

/** The kinds of operation on a resource. */
export type Action = "start" | "stop" | "forcedStop" | "monitor";

/** A start, stop or health check that is in progress. */
export interface Operation {
  readonly id: number;
  readonly action: Action;
  readonly began: number;
  deadline: number;
  /**
   * The reason why the operation was aborted, or null. An aborted start never counts as successful.
   */
  aborted: string | null;
  hasTimedOut?: true;
}

/** The state that the runner keeps for one resource. */
export interface Slot {
  config: RunnerResource;
  state: Standing | "running" | "failed" | "unclean";
  /** The start or stop that is in progress, if any. */
  operation: Operation | null;
  monitor: Operation | null;
  nextMonitor: number;
  /** When a health check last found the resource running and in no transition. */
  passedAt: number;
  /** Failed health checks that count towards `fall`. */
  failures: number;
  /** Successful health checks that are still needed to reach `rise`. */
  awaited: number;
  /** For each recent restart, the milliseconds that the resource ran between it and the last failure. */
  restarts: number[];
  /** The time of the first successful start after the last failure. */
  upSince: number | null;
  /** The resource's first failure since all resources of the group were last running. */
  cause: string | null;
  /** The problems that the latest health checks have reported. */
  caveat: Caveat | undefined;
  /** The reason for a failure whose handling is deferred by a suspension or maintenance mode. */
  pending: string | null;
  /**
   * Whether the resource survived a forced stop. It is not retried until the group's next start or
   * stop.
   */
  givenUp: boolean;
  /**
   * The resource was down when a restarted agent tried to adopt it, and has not been started since.
   */
  awaitsAdoption: boolean;
  /** Whether the resource has been found hung, and has not answered since. */
  isHung: boolean;
  /** A volume that keeps running while the resources around it are replaced. */
  isKept: boolean;
}

/** Returns the initial state of a resource. */
export function slotOf(config: RunnerResource): Slot {
  return {
    config,
    state: "stopped",
    operation: null,
    monitor: null,
    nextMonitor: Infinity,
    passedAt: -Infinity,
    failures: 0,
    awaited: 0,
    restarts: [],
    upSince: null,
    cause: null,
    caveat: undefined,
    pending: null,
    givenUp: false,
    awaitsAdoption: false,
    isHung: false,
    isKept: false,
  };
}

/** The earliest deadline of the resource's operations, or Infinity. */
export function deadlineOf({ operation, monitor }: Slot): number {
  return Math.min(operation?.deadline ?? Infinity, monitor?.deadline ?? Infinity);
}

/** Whether the resource has started, but has not yet passed `rise` health checks. */
export function isRising(slot: Slot): boolean {
  return slot.state === "running" && slot.awaited > 0;
}

/** The state of a resource as `bascule status` shows it. */
export function stateOf(slot: Slot, isFrozen: boolean): ResourceState {
  if (slot.operation !== null) {
    return slot.operation.action === "start" ? "starting" : "stopping";
  }
  if (slot.state === "left" || isRising(slot)) return "starting";
  if (slot.state === "interrupted") return "stopping";
  const suspended = isFrozen && slot.state === "running" && slot.config.suspends;
  return suspended ? "suspended" : slot.state;
}

/** The state of a resource, together with its known problems. */
export function statusOf(slot: Slot, isFrozen: boolean): Omit<ResourceStatus, "id" | "kind"> {
  const state = stateOf(slot, isFrozen);
  const { cause, caveat } = slot;
  return { state, ...(state === "running" && caveat), ...(cause !== null && { failure: cause }) };
}

/** The effects of the runner, which must be carried out in order. */
export type RunnerEffect =
  | {
    readonly type: "run";
    readonly operation: number;
    readonly resource: number;
    readonly action: Action;
    /** The resource was started by a previous agent process. */
    readonly left?: true;
    /** For a check of a resource with `health`: a failure would not lead to a restart in place. */
    readonly isAtLimit?: true;
    /** For the graceful stop of a hung service: how it is killed if it does no work (see `hang.ts`). */
    readonly ifIdle?: "forcedStop" | "killProcesses";
  }
  /** Aborts an operation. A `finished` event must still be delivered for it. */
  | { readonly type: "abort"; readonly operation: number; readonly reason: string }
  | { readonly type: "suspend" | "resume"; readonly resource: number }
  | { readonly type: "started" }
  | { readonly type: "replaced"; readonly from: number }
  | { readonly type: "stopped"; readonly clean: boolean }
  | {
    readonly type: "startFailed" | "failed";
    readonly reason: string;
    readonly facts: FailureFacts & { readonly resource: string };
  }
  | {
    readonly type: "note";
    readonly level: "debug" | "info" | "warning" | "error";
    readonly rule: Rule;
    readonly resource: number;
    readonly text: string;
    /** For the event. It is set by `quotations.ts`. */
    readonly flag?: { readonly public?: true };
  };
