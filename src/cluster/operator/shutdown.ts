/** The `shutdown` command, for one node or for the whole cluster. It needs no quorum. */
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import {
  awaitsFollowers,
  beginShutdown,
  mayBeginShutdown,
  plannedPeers,
} from "../groups/stopping/shutdown_plan.ts";
import type { ClusterState } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { markRecorded, refuse } from "./progress.ts";

/** Begins the shutdown. The command is answered when the other nodes have begun theirs. */
export function shutDown(
  state: ClusterState,
  pending: PendingCommand,
  { all, action }: Extract<OperatorCommand, { type: "shutdown" }>,
): Progress {
  const { self, membership } = state;
  if (!pending.recorded) {
    if (state.shutdown?.plan) return refuse(`${self.node} is already shutting down`);
    if (!mayBeginShutdown(state)) return "waiting";
    const listed = [self, ...all ? membership.peers.values() : []];
    const runs = Object.fromEntries(listed.map(({ node, incarnation }) => [node, incarnation]));
    beginShutdown(state, { runs, action });
    markRecorded(pending);
  }
  if (awaitsFollowers(state)) return "waiting";
  const others = plannedPeers(state).filter(({ heartbeat }) => heartbeat?.phase !== "stopping")
    .map(({ node }) => node).join(" and ");
  if (others === "") return { done: true };
  return refuse(
    `${self.node} is shutting down, but ${others} did not follow and may take over its groups. ` +
      `Run "systemctl stop bascule" on ${others}`,
  );
}
