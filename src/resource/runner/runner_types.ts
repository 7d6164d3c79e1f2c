/** The events and effects of a group's runner, and the states of a resource. */

import type { GroupConfig, ResourceBase, ResourceConfig } from "../../config/types.ts";
import type { Rule } from "../../journal/rules.ts";
import type { Caveat } from "../caveat.ts";

/** An operation that was told to end gets this long, in milliseconds, before nobody waits any more. */
export const ABORT_GRACE = 5_000;
/** Pause before the second restart in place, in milliseconds; doubles with each further one. */
export const BACKOFF_FIRST = 1_000;
/** Longest pause before a restart in place, in milliseconds. */
export const BACKOFF_MOST = 30_000;

/** The pause before the n-th restart in place, in milliseconds. */
export function backoff(nth: number): number {
  return nth === 1 ? 0 : Math.min(BACKOFF_FIRST * 2 ** (nth - 2), BACKOFF_MOST);
}

/** What the machine has to know of a resource. */
export interface RunnerResource extends ResourceBase {
  readonly kind: ResourceConfig["kind"];
  /** It has to go at once when the lease is lost. */
  readonly suspends: boolean;
}

/** State of a resource, as `status` shows it. */
export type ResourceState =
  | "stopped"
  | "starting"
  | "running"
  | "suspended"
  | "stopping"
  | "failed"
  /** It withstood the forced stop: something of it may still run. */
  | "unclean";

/** One resource, for `status`. */
export interface ResourceStatus extends Caveat {
  readonly id: string;
  readonly kind: ResourceConfig["kind"];
  readonly state: ResourceState;
  /** Restarts in place after a failure, since the agent started. Absent if there were none. */
  readonly restarts?: number;
  /** Those of the last 24 hours that no cleanup has cleared. */
  readonly recentRestarts?: number;
}

/** What can happen. */
export type RunnerEvent =
  /** `only`: indices of the resources that are to be started; absent: all. */
  | { readonly type: "start"; readonly only?: readonly number[] }
  | { readonly type: "stop"; readonly forced: boolean }
  /** An earlier run has left all running: a start takes each under its watch, a stop stops it. */
  | { readonly type: "adopt" }
  /** Those from this index on are stopped, and then others stand in their place; `replaced` says when. */
  | ({ readonly type: "replace" } & Replacement)
  | { readonly type: "suspend" }
  | { readonly type: "resume" }
  /** Maintenance begins or ends: what fails meanwhile is shown and left as it is. */
  | { readonly type: "hold"; readonly on: boolean }
  /**
   * An operation ended. `failure` says why it did not do what it should; `unclean`: it stopped, but
   * something may be lost by it, so that the group must not be released as cleanly stopped.
   */
  | {
    readonly type: "finished";
    readonly operation: number;
    readonly failure?: string;
    readonly unclean?: boolean;
    /** No restart in place can help. */
    readonly hard?: boolean;
    readonly caveat?: Caveat;
  }
  /** A running resource ended by itself, or could not be resumed. */
  | { readonly type: "died"; readonly resource: number; readonly reason: string }
  /** For want of a lease these have ended, or did not start. They start anew, and no failure is counted. */
  | { readonly type: "lost"; readonly resources: readonly number[] }
  /** The start or stop has waited for something other than its resource, and gets this time back. */
  | { readonly type: "stalled"; readonly operation: number; readonly milliseconds: number }
  | { readonly type: "tick" };

/** All resources as they are to be, and the index of the first one that does not run on. */
export interface Replacement {
  readonly from: number;
  readonly resources: readonly RunnerResource[];
}

/** How an operation ended. */
export type Finished = Omit<Extract<RunnerEvent, { type: "finished" }>, "type" | "operation">;

/** A group is to be up. */
export type Start = Extract<RunnerEvent, { type: "start" }>;

/** The start of a group; `part`: only of these volumes. */
export function startOf(config: GroupConfig, part?: readonly string[]): RunnerEvent {
  if (part === undefined) return { type: "start" };
  const only = config.resources.flatMap((resource, index) =>
    resource.kind === "volume" && part.includes(resource.volume) ? [index] : []
  );
  return { type: "start", only };
}

/** What is to be done at one resource. */
export type Action = "start" | "stop" | "forcedStop" | "monitor";

/** What a resource is doing, or is asked. */
export interface Operation {
  readonly id: number;
  readonly action: Action;
  readonly began: number;
  deadline: number;
  /** Why it was told to end; a result after that does not count as success of a start. */
  aborted: string | null;
}

/** One resource of the group, as the machine follows it. */
export interface Slot {
  readonly config: RunnerResource;
  state: "stopped" | "left" | "running" | "failed" | "unclean";
  /** Start or stop in progress. */
  operation: Operation | null;
  monitor: Operation | null;
  nextMonitor: number;
  /** Failed health checks that count towards `fall`. */
  failures: number;
  /** Successful health checks that are still needed to reach `rise`. */
  awaited: number;
  /** For each recent restart, the milliseconds that the resource ran between it and the last failure. */
  restarts: number[];
  /** The time of the first successful start after the last failure. */
  upSince: number | null;
  /** Its first failure since all resources of the group last ran. */
  cause: string | null;
  /** From the latest health checks since its start. */
  caveat: Caveat | undefined;
  /** Went down while the group was suspended. */
  pending: string | null;
  /** Withstood the forced stop: not tried again before the next start or stop of the group. */
  givenUp: boolean;
  /** It was down when a restarted agent tried to adopt it, and has not been started since. */
  awaitsAdoption: boolean;
}

/** A resource that was never started. */
export function slotOf(config: RunnerResource): Slot {
  return {
    config,
    state: "stopped",
    operation: null,
    monitor: null,
    nextMonitor: Infinity,
    failures: 0,
    awaited: 0,
    restarts: [],
    upSince: null,
    cause: null,
    caveat: undefined,
    pending: null,
    givenUp: false,
    awaitsAdoption: false,
  };
}

/** Whether it has started, but has not yet passed `rise` health checks. */
export function isRising(slot: Slot): boolean {
  return slot.state === "running" && slot.awaited > 0;
}

/** What `status` shows of it. */
export function stateOf(slot: Slot, isFrozen: boolean): ResourceState {
  if (slot.operation !== null) {
    return slot.operation.action === "start" ? "starting" : "stopping";
  }
  if (slot.state === "left" || isRising(slot)) return "starting";
  const suspended = isFrozen && slot.state === "running" && slot.config.suspends;
  return suspended ? "suspended" : slot.state;
}

/** The state, together with what is known against the resource. */
export function statusOf(slot: Slot, isFrozen: boolean): Omit<ResourceStatus, "id" | "kind"> {
  const state = stateOf(slot, isFrozen);
  const { cause, caveat } = slot;
  return { state, ...(state === "running" && caveat), ...(cause !== null && { failure: cause }) };
}

/** What is to be done, in order. */
export type RunnerEffect =
  | {
    readonly type: "run";
    readonly operation: number;
    readonly resource: number;
    readonly action: Action;
    /** An earlier run has started it. */
    readonly left?: true;
  }
  /** End this operation now; it still has to report that it finished. */
  | { readonly type: "abort"; readonly operation: number; readonly reason: string }
  | { readonly type: "suspend" | "resume"; readonly resource: number }
  | { readonly type: "started" }
  | { readonly type: "replaced"; readonly from: number }
  | { readonly type: "startFailed"; readonly reason: string }
  | { readonly type: "stopped"; readonly clean: boolean }
  | { readonly type: "failed"; readonly reason: string }
  | {
    readonly type: "note";
    readonly level: "info" | "warning" | "error";
    readonly rule: Rule;
    readonly resource: number;
    readonly text: string;
  };
