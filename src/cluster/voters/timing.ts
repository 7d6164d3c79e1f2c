/**
 * Lets nodes with different heartbeat times work together, as they must during a push and after a
 * node has missed one.
 *
 * Each node reports the times that it needs, and uses the most tolerant times that any live node
 * needs: the longest `deadtime` and `warntime`, and the shortest `keepalive`. Safety does not depend
 * on this agreement, because an owner counts only grants that last its own configured `deadtime`.
 */
import type { Config } from "../../config/types.ts";
import type { HeartbeatTimes, StatedTiming } from "../../protocol/timing.ts";
import { pushedConfig } from "../groups/conditions/missed_push.ts";
import { rescalePeers } from "../liveness.ts";
import { hasQuorum } from "../register/quorum.ts";
import { extendWindows, reserveWindow } from "../register/windows.ts";
import {
  type ClusterState,
  createTiming,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import { isAlive, isMutuallyReachable } from "../state/peer_state.ts";

function mostTolerant(one: HeartbeatTimes, other: HeartbeatTimes): HeartbeatTimes {
  return {
    keepalive: Math.min(one.keepalive, other.keepalive),
    warntime: Math.max(one.warntime, other.warntime),
    deadtime: Math.max(one.deadtime, other.deadtime),
  };
}

function isSame(one: HeartbeatTimes, other: HeartbeatTimes): boolean {
  return one.keepalive === other.keepalive && one.warntime === other.warntime &&
    one.deadtime === other.deadtime;
}

/** Returns the times that suit the running configuration and a pushed one that is about to follow. */
function ownNeeds(state: ReadonlyState): HeartbeatTimes {
  return mostTolerant(state.config.cluster, (pushedConfig(state) ?? state.config).cluster);
}

/** Returns the `timing` field of the next heartbeat. */
export function statedTiming(state: ReadonlyState): StatedTiming {
  const { keepalive, warntime, deadtime } = ownNeeds(state);
  const [window, longest] = [state.timing.deadtime, state.acceptor.hold.stored];
  return { keepalive, warntime, deadtime, window, longest };
}

/**
 * Updates the times in use. They become more tolerant at once, but stricter only after `deadtime`,
 * when the heartbeats and grants of the earlier times are no longer in use.
 */
export function driveTiming(state: ClusterState): void {
  const { now, timing, config: { cluster } } = state;
  let needed = ownNeeds(state);
  if (timing.deadtime !== cluster.deadtime) state.timesDifferedAt = now;
  for (const peer of state.membership.peers.values()) {
    if (!isAlive(peer) || peer.heartbeat?.timing === undefined) continue;
    const { deadtime, timing: stated } = peer.heartbeat;
    needed = mostTolerant(needed, stated);
    if (deadtime !== cluster.deadtime) state.timesDifferedAt = now;
  }
  const tolerant = mostTolerant(timing, needed);
  if (isSame(tolerant, needed)) state.timingNeededAt = now;
  const next = now - state.timingNeededAt < timing.deadtime ? tolerant : needed;
  const isUnchanged = isSame(next, timing) && cluster.initdead === timing.initdead &&
    cluster.shrinkAfter === timing.shrinkAfter;
  if (isUnchanged || !reserveWindow(state, next.deadtime)) return;
  rescalePeers(state, next);
  extendWindows(state, next.deadtime);
  state.timing = createTiming({ ...cluster, ...next });
  requestHeartbeat(state);
}

/**
 * Describes what must happen before this node applies a configuration, or returns null. Guards and
 * watchdogs rely on the configured `deadtime`, so the voters must wait that long beforehand.
 */
export function timingWaitsFor(
  state: ReadonlyState,
  { cluster: { deadtime } }: Config,
): string | null {
  if (deadtime <= state.config.cluster.deadtime) return null;
  if (!hasQuorum(state)) return "a quorum to confirm the longer deadtime";
  const late = [...state.membership.peers.values()].filter((peer) =>
    isMutuallyReachable(peer, state.timing) && (peer.heartbeat?.timing?.window ?? 0) < deadtime
  ).map(({ node }) => node);
  if (state.timing.deadtime < deadtime) late.push(state.self.node);
  return late.length === 0
    ? null
    : `${late.join(", ")} to store the longer deadtime in the state directory`;
}
