/**
 * The beginning of a shutdown, and the order of a shutdown that several nodes perform together.
 *
 * The plan spreads in heartbeats and is not stored, so nothing has to be undone after the next boot.
 * A node that is shutting down takes no group. Active nodes therefore keep their groups until the
 * other nodes have announced their shutdown, and no group fails over on the way.
 *
 * @module
 */
import { isInstance } from "../../../config/constraints/instances.ts";
import { isPrimaryGroup } from "../../../config/constraints/shared.ts";
import type { Heartbeat } from "../../../protocol/messages.ts";
import { type BatteryEnding, type ShutdownPlan, TURN } from "../../../protocol/shutdown_plan.ts";
import {
  type ClusterState,
  enterPhase,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import { isAdoptable, type ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive, type ReadonlyPeer } from "../../state/peer_state.ts";
import { totalStopTime } from "./stop_time.ts";

/** Deadtimes within which a reachable node follows a plan. */
const FOLLOWS_WITHIN = 2;

/** Announces the shutdown. The groups then stop automatically, see `drive_group.ts`. */
export function beginShutdown(state: ClusterState, plan: ShutdownPlan | null = null): void {
  const { self: { node }, config, groups } = state;
  const isActive = [...groups.values()].some(({ phase, config }) =>
    phase !== "idle" && !isInstance(config.name)
  );
  const isWitness = config.nodes.some(({ name, witness }) => name === node && witness);
  const turn = isWitness ? TURN.witness : isActive ? TURN.active : TURN.passive;
  if (state.shutdown === null) {
    state.shutdown = { at: state.now, stoppedAt: null, idleAt: null, done: false, plan: null };
    const how = Object.keys(plan?.runs ?? {}).length > 1 ? " with the rest of the cluster" : "";
    const text = `The agent on ${node} is shutting down${how} and stops its groups`;
    logEvent(state, "info", "shutdown", text, {}, { node });
  }
  state.shutdown.plan ??= plan && { runs: plan.runs, action: plan.action, turn };
  enterPhase(state, "stopping");
}

/** Whether a shutdown may begin now. Resources stop in order only after they have been adopted. */
export function mayBeginShutdown({ restart, groups }: ReadonlyState): boolean {
  return restart === null && ![...groups.values()].some(isAdoptable);
}

/** Follows a peer's plan if it lists this agent. */
export function hearShutdown(state: ClusterState, { shutdown: plan }: Heartbeat): void {
  const { node, incarnation } = state.self;
  if (plan?.runs[node] !== incarnation || state.shutdown?.plan) return;
  if (mayBeginShutdown(state)) beginShutdown(state, plan);
}

/** The peers that the plan lists and that are still reachable. */
export function plannedPeers({ shutdown, membership }: ReadonlyState): ReadonlyPeer[] {
  return [...membership.peers.values()].filter((peer) =>
    isAlive(peer) && shutdown?.plan?.runs[peer.node] === peer.incarnation
  );
}

/** Whether a peer has not followed the plan yet, but can still be expected to. */
export function awaitsFollowers(state: ReadonlyState): boolean {
  const { shutdown, now, timing } = state;
  return shutdown !== null && now - shutdown.at < FOLLOWS_WITHIN * timing.deadtime &&
    plannedPeers(state).some(({ heartbeat }) => heartbeat?.phase !== "stopping");
}

/** Whether a peer of the plan has to exit before this agent does. */
export function awaitsTurn(state: ReadonlyState): boolean {
  const turn = state.shutdown?.plan?.turn ?? 0;
  return plannedPeers(state).some(({ heartbeat }) => {
    const theirs = heartbeat?.shutdown;
    return theirs !== undefined && theirs.turn < turn && !theirs.done;
  });
}

/**
 * Whether a witness stays for a node that keeps running. That node needs the witness's vote to take
 * the released groups, and to remove the stopped replicas from the in-sync sets.
 */
export function staysForSurvivor({ shutdown, membership, now, timing }: ReadonlyState): boolean {
  if (shutdown?.plan?.turn !== TURN.witness) return false;
  const peers = [...membership.peers.values()];
  return peers.some((peer) => isAlive(peer) && peer.heartbeat?.phase === "running") &&
    peers.some(({ node, incarnation, heartbeat, lastHeard }) =>
      shutdown.plan?.runs[node] === incarnation && heartbeat?.shutdown?.turn === TURN.active &&
      now - (lastHeard ?? 0) < 3 * timing.deadtime
    );
}

/** Whether a shutdown stops the group now. Groups that depend on it stop first, on any node. */
export function isShutDown(
  state: ReadonlyState,
  { config: { name }, related }: ReadonlyGroup,
): boolean {
  const { shutdown, now, groups, timing } = state;
  if (shutdown === null || awaitsFollowers(state)) return false;
  // The users of a shared volume cannot stop without it, even if no plan has stopped their agents.
  const peers = isPrimaryGroup(name)
    ? [...state.membership.peers.values()].filter(isAlive)
    : plannedPeers(state);
  const isStopping = ({ config }: ReadonlyGroup) =>
    config.name !== name &&
    peers.some(({ heartbeat }) =>
      heartbeat?.phase === "stopping" && Object.hasOwn(heartbeat.asks, config.name)
    );
  const later = related.map((each) => groups.get(each)!).filter(({ constraints: ties }) =>
    ties.earlier.includes(name)
  );
  const patience = totalStopTime(later) + 2 * FOLLOWS_WITHIN * timing.deadtime;
  return now - shutdown.at >= patience || !later.some(isStopping);
}

/** Announces that this node has completed its part of the plan. */
export function finishPlan(state: ClusterState, ending: BatteryEnding | null): void {
  const shutdown = state.shutdown!;
  shutdown.plan = { ...shutdown.plan!, done: true, ...(ending && { ending }) };
  requestHeartbeat(state);
}
