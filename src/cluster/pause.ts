/**
 * Handles a pause of this agent that lasted longer than its lease, as in a suspended virtual
 * machine or on an overloaded host. Another node may have taken over meanwhile, and frames from
 * that time are still queued in the sockets.
 */
import { isSole } from "./groups/lease/lease.ts";
import { setAwaitingRead } from "./groups/lease/suspension.ts";
import { resetPeerTimers } from "./liveness.ts";
import { requestRead } from "./register/attempts.ts";
import { abandonAttempt } from "./register/proposer.ts";
import { refuseTakesFor } from "./register/windows.ts";
import { type ClusterState, logEvent, requestHeartbeat } from "./state/cluster_state.ts";
import { isServing } from "./state/group_state.ts";
import { decidesApart } from "./state/quorum_policy.ts";

/**
 * Assumes that another node has taken over. Groups that need a lease are frozen until a quorum
 * read, running operations are abandoned, and the local voter refuses all takes for `deadtime`, as
 * after a restart.
 *
 * @param gap milliseconds since the previous step
 */
export function handlePause(state: ClusterState, gap: number): void {
  const { deadtime, lease } = state.timing;
  const known = { pausedForMs: Math.round(gap), leaseMs: lease };
  const text =
    `The agent on ${state.self.node} was paused for ${Math.round(gap)} ms, which is longer ` +
    "than its lease. It serves nothing until it has contacted the other nodes";
  logEvent(state, "warning", "own-pause", text, known, { node: state.self.node });
  refuseTakesFor(state, deadtime);
  resetPeerTimers(state);
  for (const register of state.registers.values()) {
    abandonAttempt(state, register);
    requestRead(register);
  }
  for (const group of state.groups.values()) {
    const mayDouble = decidesApart(state.config);
    if (isServing(group) && (mayDouble || !isSole(state, group))) setAwaitingRead(group, true);
  }
  requestHeartbeat(state);
}
