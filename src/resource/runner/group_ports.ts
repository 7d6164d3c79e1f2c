/**
 * The context that a group's runner receives from the agent, and the callbacks that it reports to.
 */
import type { FailureFacts } from "../../protocol/failure.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { FlushContext } from "../flush/group_flushes.ts";
import type { GroupGuard } from "../guard/group_guard.ts";
import type { ResourceContext, ResourceKind } from "../kind.ts";
import type { GroupConfig, ResourceConfig } from "../../config/types.ts";
import type { ProfileContext } from "../strays/port_copies.ts";
import type { GroupView } from "./group_view.ts";
import type { ChangingGroup } from "./adoption.ts";

/** The resource that a runner is starting or stopping, or the way in which that work has ended. */
export type ResourceWork =
  | { readonly action: "start" | "settle" | "stop"; readonly id: string }
  | "startFailed"
  | "idle";

/**
 * The callbacks from a group's runner to the agent. `epoch` identifies the start or stop that has
 * finished.
 */
export interface GroupCallbacks {
  /** All resources are running. */
  started(epoch: number): void;
  /**
   * A resource failed to start. The earlier resources are still running, and the caller must stop
   * the group.
   */
  startFailed(epoch: number, reason: string, facts: FailureFacts): void;
  /** The stop has finished. `clean` means that it was orderly and without any risk of data loss. */
  stopped(epoch: number, clean: boolean, forced: boolean): void;
  /** A resource has failed and has used up its restarts. */
  failed(reason: string, facts: FailureFacts): void;
  /**
   * An earlier failure no longer applies, because the missing prerequisite has appeared or the
   * resources have been replaced.
   */
  failureResolved(): void;
  /**
   * Called before each start or stop of a resource, and after each step. `epoch` is the current
   * epoch if all resources are up and none is starting or stopping, and otherwise 0. In the latter
   * case, `changing` is given if the next agent process can adopt the group.
   */
  steady?(epoch: number, resources: GroupConfig["resources"], changing?: ChangingGroup): void;
  /** Reports what the runner does from now on, for the phases of a move. */
  work?(work: ResourceWork): void;
  /** Writes an event to the process log and the event log. */
  note(note: LogEvent): void;
}

/** The configuration of a group, and the resources that implement it. */
export interface Definition {
  readonly config: GroupConfig;
  readonly resources: readonly ResourceKind[];
}

/** Takes care of the TCP connections to the virtual IP addresses of a group. */
export interface ClientConnections {
  /** Called after each step of the runner. */
  observe(view: GroupView): void;
  /**
   * Returns what the graceful stop of a resource must wait for, which never rejects. `extend`
   * postpones the deadline of that stop.
   */
  beforeStop(
    view: GroupView,
    index: number,
    signal: AbortSignal,
    extend: (milliseconds: number) => void,
  ): Promise<void> | null;
}

/** The part of a resource's context that the agent supplies. The runner adds the rest. */
export type GroupContext =
  & Omit<
    ResourceContext,
    "group" | "mounts" | "died" | "epoch" | "guard"
  >
  & ProfileContext
  & FlushContext
  & {
    readonly guard?: GroupGuard | undefined;
    readonly connections?: ClientConnections | undefined;
    /** Milliseconds after which a stop is forced. The default is the resource's `stop_timeout`. */
    readonly stopTime?: (resource: ResourceConfig) => number;
  };

/** A request to stop a group. */
export interface StopOrder {
  readonly epoch: number;
  readonly forced: boolean;
}
