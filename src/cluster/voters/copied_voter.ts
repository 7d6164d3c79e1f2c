/**
 * Detects voter state that was copied from another node, by cloning or from a shared disk image.
 *
 * @module
 */
import type { VoterLogRecord } from "../../protocol/messages.ts";
import { isClusterRecord } from "../state/cluster_state.ts";

/**
 * Returns the log, or an empty log if it contains no vote. An unused voter ID is safe to discard,
 * and clones of the machine may share it.
 */
export function votedLog(log: readonly VoterLogRecord[]): readonly VoterLogRecord[] {
  return log.some(({ kind }) => kind !== "identity") ? log : [];
}

/**
 * Returns a message if the voter log belongs to another configured node, and otherwise null. A copy
 * must not be used, because a node restored from it a second time would have the same voter ID
 * without the votes cast under it. If the log's node is no longer configured, this node is assumed
 * to have been renamed.
 */
export function copiedVoter(
  log: readonly VoterLogRecord[],
  self: string,
  nodes: readonly { readonly name: string }[],
): string | null {
  const identity = log.find((record) => record.kind === "identity")?.voterId;
  const record = log.findLast((record) =>
    record.kind === "accept" && record.register === "cluster"
  );
  const value = record?.kind === "accept" ? record.proposal.value : undefined;
  if (value === undefined || !isClusterRecord(value)) return null;
  const listed = value.voters.filter(({ voterId }) => voterId === identity);
  if (listed.some(({ node }) => node === self)) return null;
  const owner = listed.find(({ node }) => nodes.some(({ name }) => name === node));
  return owner === undefined
    ? null
    : `the voter state on ${self} is a copy of the state of ${owner.node}`;
}
