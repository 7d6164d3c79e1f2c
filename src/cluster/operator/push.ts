/** `config push`, which records the hash of a configuration. See `voters/config_push.ts`. */
import { reservationAgainst } from "../groups/lease/conflicts.ts";
import { type ClusterState, knownCluster } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { isRunByAll, lacksFile, pushRefusal, pushWaitsFor } from "../voters/config_push.ts";
import { clusterChange, ensureCurrent, explainWait, markRecorded } from "./progress.ts";

/** The milliseconds within which an agent notices a configuration file that was just copied. */
const COPY_TIMEOUT_MS = 3000;

/** Records the hash, and waits for as much of the change as needs no restart. */
export function push(state: ClusterState, pending: PendingCommand, hash: string): Progress {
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
    const missing = lacksFile(state, config);
    // Wait briefly, because the file may have just been copied and agents only poll it.
    if (missing !== null && state.now - pending.at < COPY_TIMEOUT_MS) return "waiting";
    const error = missing ?? pushRefusal(state, config);
    return error === null ? clusterChange("push", record, { config: hash }) : { done: true, error };
  }
  markRecorded(pending);
  if (state.pushed !== config) {
    const reservation = reservationAgainst(state, config);
    explainWait(
      pending,
      reservation &&
        `${reservation.node} to apply it, because a resource is still part of group ` +
          `${reservation.group} on that node`,
    );
    // Do not wait for a change that requires a restart.
    return state.file?.live ? "waiting" : { done: true };
  }
  explainWait(pending, pushWaitsFor(state, record));
  if (pending.waitsFor !== null) {
    // Do not keep waiting for a new node with a replica, which is usually set up after the push.
    const comesLater = config.volumes.flatMap(({ replicas }) => replicas)
      .some(({ node }) => !record.voters.some((voter) => voter.node === node));
    return comesLater && state.now - pending.at >= COPY_TIMEOUT_MS ? { done: true } : "waiting";
  }
  // Give the other agents time to poll their files, but do not wait for those that need a restart.
  return isRunByAll(state) || state.now - pending.at >= COPY_TIMEOUT_MS
    ? { done: true }
    : "waiting";
}
