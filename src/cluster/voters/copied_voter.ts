/**
 * Detects voter state that was copied from another node, by cloning or from a shared disk image.
 *
 * @module
 */
import type { VoterLogRecord } from "../../protocol/messages.ts";
import { isClusterRecord } from "../state/cluster_state.ts";

/** The log, if it holds a vote. An id by itself may be that of other machines, too, and binds nobody. */
export function votedLog(log: readonly VoterLogRecord[]): readonly VoterLogRecord[] {
  return log.some(({ kind }) => kind !== "identity") ? log : [];
}

/**
 * Why the state is another node's; null: it is this node's own. A voter that came back with a copy once
 * more would have the id that it had, and not the votes that it gave under it. A node that the configuration
 * does not name any more was renamed.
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
