/**
 * Tracks how long each node has been healthy, and how long it has had a higher score than
 * the owner. A group moves only because of a lasting condition, never because of a single
 * observation.
 */
import { type Rating, ratingOf } from "../../../config/constraints/check_results.ts";
import { type ClusterState, knownCluster, type ReadonlyState } from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive, type ReadonlyPeer } from "../../state/peer_state.ts";
import { rankingConfig } from "./followed_users.ts";

/** Counts the ping targets that a node reaches. Returns null until all of them have a result. */
export function reachOf(
  targets: readonly string[],
  reach: Readonly<Record<string, boolean>>,
): number | null {
  let reached = 0;
  for (const target of targets) {
    if (!Object.hasOwn(reach, target)) return null;
    if (reach[target]) reached++;
  }
  return reached;
}

/** What the group's checks showed about a peer in its last heartbeat. */
export function peerRating(
  { config }: ReadonlyState,
  group: ReadonlyGroup,
  { heartbeat }: ReadonlyPeer,
): Rating {
  return ratingOf(group.config, heartbeat?.reach, heartbeat?.configHash === config.hash);
}

/**
 * Updates the times since which each peer has been healthy, and has had a higher score than this
 * node.
 */
export function watchNodes(state: ClusterState, group: Group): void {
  const { ping } = rankingConfig(state, group);
  const own = reachOf(ping, state.reach);
  const { penalty } = ratingOf(group.config, state.reach);
  for (const peer of state.membership.peers.values()) {
    const { node, heartbeat } = peer;
    const reached = isAlive(peer) && heartbeat ? reachOf(ping, heartbeat.reach) : null;
    const rating = peerRating(state, group, peer);
    const lead = (own === null ? 0 : (reached ?? 0) - own) + penalty - rating.penalty;
    const behind = lead < 0 || rating.failed !== undefined;
    keep(group.healthySince, node, state.now, isHealthy(state, group, peer) && !behind);
    keep(group.betterSince, node, state.now, isAlive(peer) && lead > 0);
  }
}

function isHealthy(state: ReadonlyState, group: ReadonlyGroup, peer: ReadonlyPeer): boolean {
  const { node, heartbeat, liveness, links } = peer;
  return liveness === "alive" && heartbeat?.phase === "running" && links.every(({ up }) => up) &&
    !heartbeat.network?.faults?.some(({ groups }) => groups.includes(group.config.name)) &&
    heartbeat.failed[group.config.name] === undefined &&
    !(knownCluster(state)?.standby.includes(node) ?? false);
}

function keep(since: Map<string, number>, node: string, now: number, holds: boolean): void {
  if (!holds) since.delete(node);
  else if (!since.has(node)) since.set(node, now);
}

/** Returns for how many milliseconds a condition has held for a node, or 0 if it does not hold. */
export function heldFor(since: ReadonlyMap<string, number>, node: string, now: number): number {
  const at = since.get(node);
  return at === undefined ? 0 : now - at;
}
