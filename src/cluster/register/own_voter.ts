/** The records that the local voter accepted last, and the list of voters according to them. */
import type { ClusterRecord, GroupRecord, RegisterName } from "../../protocol/messages.ts";
import type { Acceptor } from "../state/acceptor_state.ts";
import {
  type ClusterState,
  isClusterRecord,
  knownCluster,
  knownGroup,
} from "../state/cluster_state.ts";
import type { Group } from "../state/group_state.ts";

/** The cluster's record as this voter accepted it last: which voters it believes in. */
export function acceptedCluster(acceptor: Acceptor): ClusterRecord | null {
  const value = acceptor.accepted.get("cluster")?.proposal.value;
  return value !== undefined && isClusterRecord(value) ? value : null;
}

/** Whether the record that this voter accepted lists it under its present id. */
export function isListed(state: ClusterState): boolean {
  const { voterId } = state.acceptor;
  return acceptedCluster(state.acceptor)?.voters.some((voter) =>
    voter.node === state.self.node && voter.voterId === voterId
  ) ?? false;
}

/** Version of the voters in the record that this voter accepted last; 0: it has none. */
export function ownVotersVersion({ acceptor }: ClusterState): number {
  return acceptedCluster(acceptor)?.votersVersion ?? 0;
}

/**
 * Whether a voter that holds this version of the voters may count for a lease. One that has accepted a
 * newer version than is known here may have made other voters a majority, who ask this owner nothing.
 */
export function countsForLease(state: ClusterState, votersVersion: number): boolean {
  return votersVersion <= (knownCluster(state)?.votersVersion ?? 0);
}

/** The record of a group as this voter accepted it last. It may not be chosen. */
export function acceptedGroup({ accepted }: Acceptor, register: RegisterName): GroupRecord | null {
  const value = accepted.get(register)?.proposal.value;
  return value === undefined || isClusterRecord(value) ? null : value;
}

/** The newest record of a group that is at hand without a quorum, whether known or only accepted. */
export function newestAtHand(state: ClusterState, group: Group): GroupRecord | null {
  const known = knownGroup(state, group);
  const accepted = acceptedGroup(state.acceptor, group.register);
  return known !== null && known.version >= (accepted?.version ?? 0) ? known : accepted;
}
