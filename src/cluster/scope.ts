/**
 * Determines which groups a step reviews.
 *
 * A *full* step applies the rules of the whole node and reviews every group. In a large cluster, events
 * of single groups get a *partial* step, which reviews only those groups and the groups related to them.
 * For everything else, a partial step has the effect of a late tick: the next full step catches up, and
 * no heartbeat is sent without one.
 */
import type { ClusterEvent } from "../protocol/events.ts";
import type { RegisterName } from "../protocol/messages.ts";
import { batchTime } from "./event_queue.ts";
import { decidesAlone } from "./register/pair_quorum.ts";
import { hasQuorum } from "./register/quorum.ts";
import { type ClusterState, groupOfRegister, type ReadonlyState } from "./state/cluster_state.ts";
import type { Group } from "./state/group_state.ts";
import { nextReview } from "./wake.ts";

/** The groups of a partial step, or null for a full step. */
export type Scope = ReadonlySet<Group> | null;

/** The scope that these events and the pending commands need, before the events are handled. */
export function scopeOf(state: ClusterState, events: readonly ClusterEvent[]): Scope {
  if (state.review === null || state.now >= state.review.at) return null;
  const commanded = state.commands.map(({ command }) =>
    "group" in command ? state.groups.get(command.group ?? "") : undefined
  );
  const scope = new Set<Group>();
  for (const group of [...commanded, ...events.map((event) => concernOf(state, event))]) {
    if (group === undefined) return null;
    if (group === "nothing" || scope.has(group)) continue;
    for (const name of group.related) scope.add(state.groups.get(name)!);
  }
  return scope;
}

/** The group of an event. Undefined means that the event may concern every group. */
function concernOf(state: ClusterState, event: ClusterEvent): Group | "nothing" | undefined {
  switch (event.type) {
    case "tick":
    case "voted":
    case "endpoints":
      return "nothing";
    case "frame": {
      const { body, node, seq } = event.frame;
      if (body.type !== "HEARTBEAT") return groupOfRegister(state, body.register);
      // Every heartbeat arrives once on each link.
      return seq === state.membership.peers.get(node)?.heartbeatSeq ? "nothing" : undefined;
    }
    default:
      if ("group" in event) return state.groups.get(event.group);
      return "volume" in event ? state.groupOfVolume.get(event.volume) : undefined;
  }
}

/** Turns a partial step into a full step if it touches a register outside its scope. */
export function including(state: ClusterState, scope: Scope, register: RegisterName): Scope {
  const group = scope && groupOfRegister(state, register);
  return group && scope.has(group) ? scope : null;
}

/** Whether the facts on which all groups depend are still those of the last full step. */
export function isNodeUnchanged(state: ReadonlyState): boolean {
  return state.review?.facts === factsOf(state);
}

function factsOf(state: ReadonlyState): string {
  let facts = `${hasQuorum(state)} ${decidesAlone(state)}`;
  for (const { liveness, incarnation } of state.membership.peers.values()) {
    facts += ` ${liveness} ${incarnation}`;
  }
  return facts;
}

/** Ends a step by determining until when partial steps are enough. */
export function planReview(state: ClusterState, scope: Scope): void {
  if (scope !== null) {
    state.review!.at = Math.min(state.review!.at, nextReview(state, scope));
    return;
  }
  // A small cluster would save little, and the start and the end of an agent concern every group.
  const allowsPartial = batchTime(state) > 0 && state.phase === "running" &&
    state.shutdown === null && state.restart === null && state.transition.target === null &&
    state.transition.trimmed.size === 0;
  state.review = allowsPartial ? { at: nextReview(state, null), facts: factsOf(state) } : null;
}
