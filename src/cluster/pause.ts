/**
 * Handles a pause of this agent that lasted longer than its lease, as in a suspended virtual
 * machine or on an overloaded host. Another node may have taken over meanwhile, and frames from
 * that time are still queued in the sockets.
 */
import { isSole } from "./groups/lease/lease.ts";
import { forgivePause } from "./liveness.ts";
import { abandonAttempt } from "./register/proposer.ts";
import { type ClusterState, note } from "./state/cluster_state.ts";
import { isServing } from "./state/group_state.ts";

/**
 * Assumes the worst: every leased group is frozen until a quorum read, running operations are given up,
 * and the own voter takes no group from anybody for deadtime, as after a restart.
 *
 * @param gap milliseconds since the step before
 */
export function handlePause(state: ClusterState, gap: number): void {
  const { deadtime, lease } = state.timing;
  const known = { pausedForMs: Math.round(gap), leaseMs: lease };
  const text =
    `The agent on ${state.self.node} was paused for ${Math.round(gap)} ms, which is longer ` +
    "than its lease. It serves nothing until it has contacted the other nodes";
  note(state, "warning", "own-pause", text, known, { node: state.self.node });
  state.acceptor.restartedUntil = Math.max(state.acceptor.restartedUntil, state.now + deadtime);
  forgivePause(state);
  for (const register of state.registers.values()) {
    abandonAttempt(state, register);
    register.wantRead = true;
  }
  for (const group of state.groups.values()) {
    const mayDouble = state.config.cluster.quorum === "survivor";
    if (isServing(group) && (mayDouble || !isSole(state, group))) group.awaitingRead = true;
  }
  state.heartbeatRequested = true;
}
