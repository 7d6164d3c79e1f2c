/** `config push`, which records the hash of a configuration. See `voters/config_push.ts`. */
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import { awaitedStop, stoppingRemnants } from "../register/remnants.ts";
import { type ClusterState, knownCluster } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { isRunByAll, lacksFile, pushRefusal, pushWaitsFor } from "../voters/config_push.ts";
import { refusalByPeers } from "../voters/push_basis.ts";
import {
  clusterChange,
  ensureCurrent,
  explainWait,
  markRecorded,
  stillWaiting,
} from "./progress.ts";
import { isAlive } from "../state/peer_state.ts";

/** The milliseconds within which an agent notices a configuration file that was just copied. */
const COPY_TIMEOUT_MS = 3000;
/** The milliseconds within which busy agents open their new replicas. */
const OBSTACLE_TIMEOUT_MS = 10_000;

/** Records the hash, and waits for as much of the change as needs no restart. */
export function push(
  state: ClusterState,
  pending: PendingCommand,
  { hash }: Extract<OperatorCommand, { type: "push" }>,
): Progress {
  const config = [state.pushed, state.file?.config].find((each) => each?.hash === hash);
  if (config === undefined) {
    return {
      done: true,
      error:
        `the agent on ${state.self.node} has read a different configuration. Make the change ` +
        "in the configuration file that the agent was started with",
    };
  }
  const record = knownCluster(state);
  if (!ensureCurrent(state, "cluster", pending) || record === null) return "waiting";
  if (record.config !== hash) {
    if (pending.recorded) {
      return {
        done: true,
        error: "a different configuration has since been pushed and replaces this one",
      };
    }
    const missing = refusalByPeers(state, config) ?? lacksFile(state, config);
    // Wait briefly, because the other agents may be about to read a file or to report a change.
    if (missing !== null && state.now - pending.at < COPY_TIMEOUT_MS) return "waiting";
    const error = missing ?? pushRefusal(state, config);
    return error === null ? clusterChange("push", record, { config: hash }) : { done: true, error };
  }
  markRecorded(pending);
  if (state.pushed !== config) {
    explainWait(pending, state.transition.waitsFor);
    // Do not wait for a change that requires a restart.
    if (!state.file?.live) return { done: true };
    const { isUnderWay, waitsFor } = state.transition;
    const isBlocked = !isUnderWay && waitsFor !== null &&
      state.now - pending.at >= OBSTACLE_TIMEOUT_MS + state.timing.deadtime;
    return isBlocked ? { done: true, error: stillWaiting(waitsFor) } : "waiting";
  }
  explainWait(pending, pushWaitsFor(state, record));
  if (pending.waitsFor !== null) {
    // Do not keep waiting for a new node whose agent is usually started after the push.
    const comesLater = state.membership.peers.values().some((peer) =>
      !isAlive(peer) && !record.voters.some(({ node }) => node === peer.node)
    );
    return comesLater && state.now - pending.at >= COPY_TIMEOUT_MS ? { done: true } : "waiting";
  }
  const busy = state.membership.peers.values().find((it) => isAlive(it) && it.heartbeat?.applying);
  explainWait(pending, busy ? `${busy.node} to apply it` : null);
  if (busy) return "waiting";
  const [remnants] = stoppingRemnants(state);
  explainWait(pending, remnants ? awaitedStop(state, remnants) : null);
  if (remnants) return "waiting";
  // Give the other agents time to poll their files, but do not wait for those that need a restart.
  return isRunByAll(state) || state.now - pending.at >= COPY_TIMEOUT_MS
    ? { done: true }
    : "waiting";
}
