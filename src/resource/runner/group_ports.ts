/**
 * The context that a group's runner receives from the agent, and the callbacks that it reports to.
 */
import type { Note } from "../../protocol/messages.ts";
import type { GroupGuard } from "../guard/group_guard.ts";
import type { ResourceContext } from "../kind.ts";
import type { GroupConfig, ResourceConfig } from "../../config/types.ts";

/** What the agent is told. The epoch is that of the start or stop that is answered. */
export interface GroupCallbacks {
  /** Everything runs. */
  started(epoch: number): void;
  /** Something did not start; what did start is still up, and a stop is expected. */
  startFailed(epoch: number, reason: string): void;
  /** All is stopped. `clean`: in order, and nothing can be lost by the way it ended. */
  stopped(epoch: number, clean: boolean): void;
  /** A resource failed beyond its restarts. */
  failed(reason: string): void;
  /** What a start lacked is there now, or the resources are others: the failure that came of it says nothing any more. */
  mended(): void;
  /** After each step: the epoch in which these resources all run, and none starts or stops; else 0. */
  steady?(epoch: number, resources: GroupConfig["resources"]): void;
  /** For the log and the journal. */
  note(note: Note): void;
}

/** What a group is given; the rest of a resource's context is the runner's own. */
export type GroupContext =
  & Omit<
    ResourceContext,
    "group" | "mounts" | "died" | "epoch" | "guard"
  >
  & {
    readonly guard?: GroupGuard | undefined;
    /** Milliseconds after which a stop goes on by force; absent: the resource's `stop_timeout`. */
    readonly stopTime?: (resource: ResourceConfig) => number;
  };

/** How a group is started. */
export interface StartOptions {
  /** An earlier run has left everything running. */
  readonly adopts?: boolean;
  /** Names of the only volumes that are started; undefined: everything is. */
  readonly part?: readonly string[] | undefined;
}
