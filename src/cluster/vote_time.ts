/** Tracks how long the local voter takes to make a vote durable. */
import { type ClusterState, logEvent, requestHeartbeat } from "./state/cluster_state.ts";

/**
 * Records the duration of a vote. After a slow one, it requests the heartbeat for which the peers
 * have been waiting.
 */
export function handleVoteTime(state: ClusterState, took: number): void {
  const { self: { node }, timing: { keepalive, warntime }, config: { paths } } = state;
  state.voteTime = Math.max(took, 0.8 * state.voteTime);
  if (took >= keepalive / 4) requestHeartbeat(state);
  if (took < warntime / 2) return;
  const ms = Math.round(took);
  const text =
    `Writing a vote to ${paths.state} on ${node} took ${ms} ms. A slow disk delays failovers. ` +
    'If this recurs, move the state directory ("state" in [paths]) to a less busy disk';
  logEvent(state, "warning", "slow-effect", text, { effect: "persist", tookMs: ms }, { node });
}
