/**
 * The life cycle of a group on this node, as a state machine. The architecture page has its diagram.
 *
 * Other modules decide when an event occurs, and emit the effects that go with it. Only
 * {@linkcode transition} changes the state.
 */
import type { Failure } from "../../protocol/failure.ts";

/** What this node runs of a group that it owns. */
export type Service =
  | { readonly kind: "all" }
  /** Only these volumes, to resync them to a node that can run the group. */
  | { readonly kind: "resync"; readonly volumes: readonly string[] }
  /** Only the volumes, because an administrator has stopped the group. */
  | { readonly kind: "stopped"; readonly volumes: readonly string[] }
  /** All resources, without a quorum, in an epoch that a previous agent process marked `sole`. */
  | { readonly kind: "sole" };

/** The services for which a group can be taken. */
export type TakenService = Extract<Service, { kind: "all" | "resync" }>;

/** A change of the in-sync set that has been requested and is not yet settled. */
export interface MemberRequest {
  readonly kind: "shrink" | "grow";
  readonly volume: string;
  readonly replicaId: string;
  readonly reason: string;
  /** Only a record with a higher version settles the request. */
  readonly version: number;
  /** The time of the request. */
  readonly at: number;
}

/** The retry of a failed group on a banned node. */
export interface Trial {
  readonly group: string;
  readonly node: string;
  /** Only other nodes can reach the node, so it is unknown whether it will take the group. */
  readonly isApart?: true;
}

/** The period in which this node retries a failed group (see `groups/turns.ts`). */
interface Turn {
  since: number;
  /** Whether a process outside the group uses its mounts. */
  mounts: "unknown" | "asked" | "used" | { readonly unusedAt: number };
  endedFor?: Trial;
}

/** A tenure is one period in which this node owns the group. Its data is discarded when it ends. */
export interface Tenure {
  /** A failure in maintenance mode, which is handled when that mode ends. */
  deferredFailure: Failure | null;
  /** When the latest retry of a failed group is due, or null if the group is not being retried. */
  retryAt: number | null;
  turn: Turn | null;
  readonly memberRequests: MemberRequest[];
}

interface Owned<Phase, Served extends Service = Service> {
  readonly phase: Phase;
  readonly service: Served;
  readonly tenure: Tenure;
}

interface BeforeStop {
  /** The reason for a planned stop that is waiting for dependent groups to stop first. */
  readonly pendingStopReason: string | null;
}

/** The states. Each has only the data that is meaningful in it. */
export type Lifecycle =
  | { readonly phase: "idle" }
  | Owned<"taken", TakenService> & BeforeStop
  | Owned<"starting" | "running"> & BeforeStop
  /** `releasePrepared`: a clean stop during which the PREPARE of the release has been sent. */
  | Owned<"stopping"> & {
    readonly stop: "clean" | "releasePrepared" | "forced";
    /** The reason for the stop, until the resources have been told to stop. */
    readonly heldReason?: string;
  }
  /** An agent cannot release the epoch of a previous process. */
  | Owned<"releasing", Exclude<Service, { kind: "sole" }>>;

export type GroupPhase = Lifecycle["phase"];

export type LifecycleEvent =
  /** A take is known to be chosen. After a retake, a started group continues in the new epoch. */
  | {
    readonly type: "take" | "retake";
    readonly epoch: number;
    readonly at: number;
    readonly service: TakenService;
  }
  | { readonly type: "startAsSole"; readonly epoch: number; readonly at: number }
  | { readonly type: "startVolumes"; readonly volumes: readonly string[] }
  | { readonly type: "planStop" | "stop"; readonly reason: string }
  | {
    readonly type:
      | "start"
      | "started"
      | "retry"
      | "cancelStop"
      | "stopResources"
      | "prepareRelease"
      | "forceStop"
      | "release"
      | "end";
  };

/** The part of a group's state that only this module writes. */
export interface HasLifecycle {
  lifecycle: Lifecycle;
  epoch: number;
  epochBeganAt: number;
}

/** Applies an event. Throws if the event is impossible in the current state, which is a bug. */
export function transition(group: HasLifecycle, event: LifecycleEvent): void {
  const next = nextState(group.lifecycle, event);
  if (next === null) {
    throw new Error(`a group that is ${group.lifecycle.phase} cannot handle "${event.type}"`);
  }
  group.lifecycle = next;
  if (!("epoch" in event)) return;
  group.epoch = event.epoch;
  group.epochBeganAt = event.at;
}

/** Returns the state after an event, or null if the event is not allowed. */
export function nextState(state: Lifecycle, event: LifecycleEvent): Lifecycle | null {
  if (state.phase === "idle") return afterIdle(event);
  const { phase, service, tenure } = state;
  const isStarted = phase === "starting" || phase === "running";
  const isStaying = phase === "taken" || isStarted;
  const stopsCleanly = phase === "stopping" && state.stop !== "forced";
  switch (event.type) {
    case "take":
    case "startAsSole":
      return null;
    case "retake":
      if (!isStarted) return null;
      return {
        ...state,
        phase: "starting",
        service: event.service,
        tenure: withoutRequests(tenure),
      };
    case "retry":
      return isStarted ? { ...state, phase: "starting" } : null;
    case "start":
      return phase === "taken" ? { ...state, phase: "starting" } : null;
    case "startVolumes":
      if (phase !== "taken") return null;
      return { ...state, phase: "starting", service: { kind: "stopped", volumes: event.volumes } };
    case "started":
      return phase === "starting" ? { ...state, phase: "running" } : null;
    case "planStop":
      return isStaying ? { ...state, pendingStopReason: event.reason } : null;
    case "stop":
      if (!isStaying) return null;
      return { phase: "stopping", service, tenure, stop: "clean", heldReason: event.reason };
    case "cancelStop":
      if (phase !== "running" && !(stopsCleanly && state.heldReason !== undefined)) return null;
      return { phase: "running", service, tenure, pendingStopReason: null };
    case "stopResources":
      return stopsCleanly ? { phase, service, tenure, stop: state.stop } : null;
    case "prepareRelease":
      return stopsCleanly && service.kind !== "sole" ? { ...state, stop: "releasePrepared" } : null;
    case "forceStop":
      if (!isStarted && !stopsCleanly) return null;
      return { phase: "stopping", service, tenure: withoutRequests(tenure), stop: "forced" };
    case "release":
      if (phase !== "taken" && !stopsCleanly || service.kind === "sole") return null;
      return { phase: "releasing", service, tenure };
    case "end":
      return isStarted ? null : { phase: "idle" };
  }
}

function afterIdle(event: LifecycleEvent): Lifecycle | null {
  const tenure = { deferredFailure: null, retryAt: null, turn: null, memberRequests: [] };
  const fresh = { tenure, pendingStopReason: null };
  if (event.type === "take") return { phase: "taken", service: event.service, ...fresh };
  if (event.type !== "startAsSole") return null;
  return { phase: "starting", service: { kind: "sole" }, ...fresh };
}

/** A request to change the in-sync set is valid only while its epoch is being served. */
function withoutRequests(tenure: Tenure): Tenure {
  return { ...tenure, memberRequests: [] };
}
