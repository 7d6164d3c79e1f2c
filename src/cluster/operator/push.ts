/** `config push`, which records the hash of a configuration. See `voters/config_push.ts`. */
import { reservationAgainst } from "../groups/lease/conflicts.ts";
import { type ClusterState, knownCluster } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { isRunByAll, lacksFile, objectionToPush, pushWaitsFor } from "../voters/config_push.ts";
import { clusterChange, ensureCurrent, explainWait, markRecorded } from "./progress.ts";

/** A file that was copied just before a push is seen within this time, in milliseconds. */
const COPY_PATIENCE = 3000;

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
    // It may have been copied a moment ago, and is looked at now and then.
    if (missing !== null && state.now - pending.at < COPY_PATIENCE) return "waiting";
    const error = missing ?? objectionToPush(state, config);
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
    // What needs a restart cannot be waited for.
    return state.file?.live ? "waiting" : { done: true };
  }
  explainWait(pending, pushWaitsFor(state, record));
  if (pending.waitsFor !== null) {
    // A server with a replica is set up after the push, as a rule.
    const comesLater = config.volumes.flatMap(({ replicas }) => replicas)
      .some(({ node }) => !record.voters.some((voter) => voter.node === node));
    return comesLater && state.now - pending.at >= COPY_PATIENCE ? { done: true } : "waiting";
  }
  // The others look at their files now and then, too; who needs a restart is not waited for.
  return isRunByAll(state) || state.now - pending.at >= COPY_PATIENCE ? { done: true } : "waiting";
}
