/** The records that the local voter accepted last, and the list of voters according to them. */
import type { ClusterRecord, GroupRecord, RegisterName } from "../../protocol/messages.ts";
import type { Acceptor } from "../state/acceptor_state.ts";
import {
  isClusterRecord,
  knownCluster,
  knownGroup,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import type { ReadonlyGroup } from "../state/group_state.ts";

/**
 * Returns the cluster record that this voter accepted last, which determines its view of the voter
 * list.
 */
export function acceptedCluster(acceptor: DeepReadonly<Acceptor>): ClusterRecord | null {
  const value = acceptor.accepted.get("cluster")?.proposal.value;
  return value !== undefined && isClusterRecord(value) ? value : null;
}

/** Whether the accepted cluster record lists the local voter under its current ID. */
export function isListed(state: ReadonlyState): boolean {
  const { voterId } = state.acceptor;
  return acceptedCluster(state.acceptor)?.voters.some((voter) =>
    voter.node === state.self.node && voter.voterId === voterId
  ) ?? false;
}

/**
 * Returns the version of the voter list that the local voter accepted last, or 0 if it has none.
 */
export function ownVotersVersion({ acceptor }: ReadonlyState): number {
  return acceptedCluster(acceptor)?.votersVersion ?? 0;
}

/**
 * Whether a grant from a voter with this version of the voter list counts towards a lease. It does
 * not if the version is newer than the known one, because a majority of the newer list may not have
 * granted anything to this owner.
 */
export function countsForLease(state: ReadonlyState, votersVersion: number): boolean {
  return votersVersion <= (knownCluster(state)?.votersVersion ?? 0);
}

/** The record of a group as this voter accepted it last. It may not be chosen. */
export function acceptedGroup(
  { accepted }: DeepReadonly<Acceptor>,
  register: RegisterName,
): GroupRecord | null {
  const value = accepted.get(register)?.proposal.value;
  return value === undefined || isClusterRecord(value) ? null : value;
}

/** The newest record of a group that is at hand without a quorum, whether known or only accepted. */
export function newestLocalRecord(state: ReadonlyState, group: ReadonlyGroup): GroupRecord | null {
  const known = knownGroup(state, group);
  const accepted = acceptedGroup(state.acceptor, group.register);
  return known !== null && known.version >= (accepted?.version ?? 0) ? known : accepted;
}
