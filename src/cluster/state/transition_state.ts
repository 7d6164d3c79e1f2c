/** The state of a pushed configuration that this node has not applied yet. */
import type { GroupTransition } from "../../config/constraints/group_transition.ts";
import type { Config } from "../../config/types.ts";

/** A volume that comes into a group, while a service that exists already depends on it. */
export interface Arrival {
  readonly volume: string;
  readonly group: string;
}

/** See `groups/transition/transition.ts`. */
export class TransitionState {
  /** The configuration that is being prepared. */
  target: Config | null = null;
  /** The groups that it removes, or whose volumes or candidates it changes. */
  groups: ReadonlyMap<string, GroupTransition> = new Map();
  arrivals: readonly Arrival[] = [];
  /** Nothing prevents the change any more, so groups are being changed or stopped for it. */
  isUnderWay = false;
  /** Completes the phrase "waiting for". */
  waitsFor: string | null = null;
  /** The local groups that have stopped some resources, each with the hash of the target. */
  readonly trimmed = new Map<string, string>();
  /** Those of them that run their remaining resources again. */
  readonly resumed = new Set<string>();
  /** By volume: the group and epoch from whose record this agent has last removed it. */
  readonly dropped = new Map<string, string>();
}
