/**
 * An era grows by one voter at a time, and with two it needs both. Where the second is lost then, or
 * while it is being admitted, nobody is left to admit another: only a further era helps.
 *
 * @module
 */
import type { ClusterRecord } from "../protocol/messages.ts";
import { type ClusterState, knownCluster } from "../state/cluster_state.ts";
import { saidVoterId } from "./electorate.ts";
import { isPast } from "./era.ts";
import { acceptedCluster } from "./own_voter.ts";
import { majorityOf } from "./quorum.ts";

/** Whether a node of the configuration is still outside since an era began. */
function isGrowing({ pushed }: ClusterState, record: ClusterRecord | null): boolean {
  return record?.dropped !== undefined &&
    pushed.nodes.some(({ name }) => !record.voters.some(({ node }) => node === name));
}

/** The voters for lack of whom the own era cannot grow to its full size. Empty: it can, or has. */
export function missingInEra(state: ClusterState): string[] {
  return hasJustStarted(state) ? [] : unheardInEra(state);
}

/** Whether it is too early to tell if the own era can grow. */
export function isEraInDoubt(state: ClusterState): boolean {
  return hasJustStarted(state) && unheardInEra(state).length > 0;
}

/** Whoever is silent gets the time to be heard: it may only just have been started, too. */
export function hasJustStarted({ now, startedAt, timing }: ClusterState): boolean {
  return now - startedAt < 2 * timing.deadtime;
}

function unheardInEra(state: ClusterState): string[] {
  const record = acceptedCluster(state.acceptor);
  if (record === null) return [];
  const known = knownCluster(state);
  const isAdmitting = isGrowing(state, known) && known!.votersVersion < record.votersVersion;
  if (!isGrowing(state, record) && !isAdmitting) return [];
  const missing = record.voters.filter(({ node, voterId }) => saidVoterId(state, node) !== voterId);
  const isEnough = record.voters.length - missing.length >= majorityOf(record.voters.length);
  return isEnough ? [] : missing.map(({ node }) => node);
}

/** What an operator can do about it, in words. Null: nothing is wrong. */
export function mendOfEra(state: ClusterState): string | null {
  const missing = missingInEra(state).join(", ");
  if (missing === "" || isPast(state)) return null;
  return `not all have joined since a forced promotion, and that needs the vote of ${missing}. If ` +
    'it is lost for good, say "bascule volume promote VOLUME --force" again, on the node whose ' +
    "data are to count";
}
