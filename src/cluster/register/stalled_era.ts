/**
 * An era grows by one voter at a time, and with two it needs both. Where the second is lost then, or
 * while it is being admitted, nobody is left to admit another: only a further era helps.
 *
 * @module
 */
import { type ClusterState, knownCluster } from "../state/cluster_state.ts";
import { saidVoterId } from "./electorate.ts";
import { acceptedCluster } from "./own_voter.ts";
import { majorityOf } from "./quorum.ts";

/** The voters for lack of whom the own era cannot grow to its full size. Empty: it can, or has. */
export function missingInEra(state: ClusterState): string[] {
  const record = acceptedCluster(state.acceptor);
  if (record === null) return [];
  const known = knownCluster(state);
  const isAdmitting = known?.dropped !== undefined && known.votersVersion < record.votersVersion;
  if (record.dropped === undefined && !isAdmitting) return [];
  const missing = record.voters.filter(({ node, voterId }) => saidVoterId(state, node) !== voterId);
  const isEnough = record.voters.length - missing.length >= majorityOf(record.voters.length);
  return isEnough ? [] : missing.map(({ node }) => node);
}

/** What an operator can do about it, in words. Null: nothing is wrong. */
export function mendOfEra(state: ClusterState): string | null {
  const missing = missingInEra(state).join(", ");
  if (missing === "") return null;
  return `not all have joined since a forced promotion, and that needs the vote of ${missing}. If ` +
    'it is lost for good, say "bascule volume promote VOLUME --force" again, on the node whose ' +
    "data are to count";
}
