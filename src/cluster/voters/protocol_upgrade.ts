/** Raises the version of the cluster protocol once every node supports the newer version. */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { protocolOf, STOPPED_GROUPS_SINCE } from "../../protocol/versions.ts";
import { type ClusterState, logEvent, type ReadonlyState } from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";
import type { Change } from "../state/register_state.ts";

/**
 * Returns the change that raises the cluster's protocol version, or null unless all nodes support a
 * newer one.
 */
export function raiseProtocol(state: ClusterState, record: ClusterRecord): Change | null {
  const inForce = protocolOf(record);
  let { newest } = state.speaks;
  for (const { node } of record.voters) {
    if (node !== state.self.node && !state.membership.peers.has(node)) return null;
  }
  for (const peer of state.membership.peers.values()) {
    if (!isAlive(peer) || peer.heartbeat === null) return null;
    newest = Math.min(newest, peer.heartbeat.speaks.newest);
  }
  return newest > Math.max(inForce, STOPPED_GROUPS_SINCE)
    ? protocolChange(state, record, newest)
    : null;
}

/** Builds the change that sets the cluster's protocol version. */
export function protocolChange(
  state: ClusterState,
  record: ClusterRecord,
  protocol: number,
): Change {
  const draft = () => {
    const text =
      `All nodes support version ${protocol} of the cluster protocol, and the cluster now uses it`;
    logEvent(state, "info", "protocol-raised", text, { before: protocolOf(record), now: protocol });
    return { proposal: { value: { ...record, version: record.version + 1, protocol } }, mints: [] };
  };
  return { purpose: "raise-protocol", baseVersion: record.version, draft };
}

/**
 * Lists the nodes that may not support a protocol version, each with a remedy. Returns null if all
 * nodes last reported that they support it.
 */
export function protocolBlockers(
  state: ReadonlyState,
  { voters }: ClusterRecord,
  protocol: number,
): string | null {
  const { self, speaks, config, membership: { peers } } = state;
  const nodes = new Set([
    ...config.nodes.map(({ name }) => name),
    ...voters.map(({ node }) => node),
  ]);
  return [...nodes].flatMap((node) => {
    const spoken = node === self.node ? speaks : peers.get(node)?.heartbeat?.speaks;
    if (spoken === undefined) {
      return [`${node} is unreachable and may run an older version (start its agent)`];
    }
    return spoken.newest < protocol ? [`${node} runs an older version (upgrade it)`] : [];
  }).join("; ") || null;
}
