/**
 * In maintenance mode, resources outlive their agent, so an expired lease does not prove that they
 * have stopped. A node therefore enforces its leases again before maintenance mode ends and before
 * its agent exits: its guards get their deadlines back, and the resources that a previous agent
 * process left are stopped. Until then, the node reports `unleased` in its heartbeats.
 *
 * An agent that exits cannot search for stray copies when maintenance mode ends, so it does so now.
 */
import type { GroupHints } from "../../../protocol/group_hints.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import { isAdoptable } from "../../state/group_state.ts";
import { isAlive } from "../../state/peer_state.ts";

/** Deadtimes for which a request remains in effect, because its proposal may still be chosen. */
const REQUEST_LIFETIME = 10;

/** Enforces the leases while a node requests that or the agent is shutting down. */
export function driveEnforcement(state: ClusterState): void {
  const { enforcement, maintenance, now, timing } = state;
  const version = knownCluster(state)?.version ?? 0;
  if (maintenance && (state.shutdown !== null || isRequested(state, version))) {
    const isFinal = state.shutdown !== null;
    if (enforcement === null || isFinal && enforcement.isDone && !enforcement.isFinal) {
      // An adoption ends within a lease, and keeps the services running.
      if (state.shutdown === null && [...state.groups.values()].some(isAdoptable)) return;
      emit(state, { type: "enforceLeases", on: true, isFinal });
      state.enforcement = { version, requestedAt: now, isDone: false, isFinal };
    } else state.enforcement = { ...enforcement, version, requestedAt: now };
    return;
  }
  if (!enforcement?.isDone) return;
  const isRecent = now - enforcement.requestedAt < REQUEST_LIFETIME * timing.deadtime;
  if (maintenance && version === enforcement.version && isRecent) return;
  state.enforcement = null;
  requestHeartbeat(state);
  emit(state, { type: "enforceLeases", on: false });
}

function isRequested(state: ReadonlyState, version: number): boolean {
  return requestsEnd(state) ||
    [...state.membership.peers.values()].some((peer) =>
      isAlive(peer) && peer.heartbeat?.endsMaintenance === version
    );
}

function requestsEnd({ commands }: ReadonlyState): boolean {
  return commands.some(({ endsMaintenance }) => endsMaintenance);
}

/** No resource on this node can outlive its lease any longer. */
export function handleEnforced(state: ClusterState, hasStrays: boolean): void {
  state.enforcement &&= { ...state.enforcement, isDone: true, hasStrays };
  requestHeartbeat(state);
}

/** Whether resources on this node may keep running without a lease. */
export function isUnleased({ maintenance, enforcement }: ReadonlyState): boolean {
  return enforcement === null ? maintenance : !enforcement.isDone;
}

/** The keys `unleased` and `endsMaintenance` of the next heartbeat. */
export function statedEnforcement(state: ReadonlyState): GroupHints {
  const record = knownCluster(state);
  const leavesStrays = state.enforcement?.isFinal && state.enforcement.hasStrays;
  return {
    ...((isUnleased(state) || leavesStrays) && { unleased: true }),
    ...(record !== null && requestsEnd(state) && { endsMaintenance: record.version }),
  };
}
