/**
 * Tracks the nodes that have shut down cleanly. A starting agent does not wait for them, because it
 * has no reason to assume that they are booting too. Only the start of groups depends on this.
 */
import type { Heartbeat } from "../../../protocol/messages.ts";
import { hasListened } from "../../register/startup_wait.ts";
import { type ClusterState, type ReadonlyState, rememberFiles } from "../../state/cluster_state.ts";
import { isAlive } from "../../state/peer_state.ts";

/** Notes whether a peer is shutting down. The next agent process may start while it is down. */
export function hearPhase(state: ClusterState, node: string, { phase }: Heartbeat): void {
  const isStopping = phase === "stopping";
  if (state.stoppedNodes.includes(node) === isStopping) return;
  const others = state.stoppedNodes.filter((each) => each !== node);
  state.stoppedNodes = isStopping ? [...others, node] : others;
  rememberFiles(state);
}

/** Returns the heartbeat field for the nodes that were down themselves during such a shutdown. */
export function statedStops(state: ReadonlyState): Pick<Heartbeat, "stoppedNodes"> {
  const stoppedNodes = state.stoppedNodes.filter((node) => {
    const peer = state.membership.peers.get(node);
    return peer !== undefined && !isAlive(peer);
  });
  return stoppedNodes.length > 0 ? { stoppedNodes } : {};
}

/** Whether all nodes that this agent has not heard have shut down cleanly, and are still down. */
export function missesOnlyStoppedNodes(state: ReadonlyState): boolean {
  const peers = [...state.membership.peers.values()];
  const reported = peers.flatMap(({ heartbeat }) => heartbeat?.stoppedNodes ?? []);
  const stopped = [...state.stoppedNodes, ...reported];
  return hasListened(state) &&
    peers.every(({ node, heartbeat }) => heartbeat !== null || stopped.includes(node));
}
