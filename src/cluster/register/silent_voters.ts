/**
 * Whether the voters that answer can still decide. `hasQuorum` counts by the record that is known to
 * be chosen, which is not enough while a change of the voters is incomplete.
 */
import { type ClusterState, knownCluster } from "../state/cluster_state.ts";
import { canReach, saidVoterId } from "./electorate.ts";
import { isPast } from "./era.ts";
import { acceptedCluster } from "./own_voter.ts";
import { decidesAlone } from "./pair_quorum.ts";
import { hasQuorum, majorityIn } from "./quorum.ts";

/** Whether the heard voters are a quorum, also of a new list that the own voter has accepted. */
export function canDecide(state: ClusterState): boolean {
  if (!hasQuorum(state)) return false;
  const accepted = acceptedCluster(state.acceptor);
  if (accepted === null || decidesAlone(state)) return true;
  return accepted.votersVersion <= knownCluster(state)!.votersVersion ||
    canReach(state, majorityIn(accepted));
}

/** Whether it is too early to call a silent node lost: it may have just been started, too. */
export function hasJustStarted({ now, startedAt, timing }: ClusterState): boolean {
  return now - startedAt < 2 * timing.deadtime;
}

/** Whether a node of the configuration has not yet joined the era that this node is in. */
export function isEraIncomplete(state: ClusterState): boolean {
  return [knownCluster(state), acceptedCluster(state.acceptor)].some((record) =>
    record?.dropped !== undefined &&
    state.pushed.nodes.some(({ name }) => !record.voters.some(({ node }) => node === name))
  );
}

/** For `status`: the voters without which an incomplete era cannot decide. Null: there are none. */
export function eraProblem(state: ClusterState): string | null {
  if (!isEraIncomplete(state) || canDecide(state) || hasJustStarted(state) || isPast(state)) {
    return null;
  }
  const silent = (acceptedCluster(state.acceptor)?.voters ?? [])
    .filter(({ node, voterId }) => saidVoterId(state, node) !== voterId)
    .map(({ node }) => node).join(", ");
  if (silent === "") return null;
  return `not all nodes have rejoined since the quorum was forced, and the cluster needs the vote ` +
    `of ${silent}. If that vote is permanently lost, run "bascule quorum force" on ${state.self.node}`;
}
