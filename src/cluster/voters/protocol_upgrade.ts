/** Raises the version of the cluster protocol once every node supports the newer version. */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { protocolOf } from "../../protocol/versions.ts";
import { type ClusterState, logEvent } from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";
import type { Change } from "../state/register_state.ts";

/**
 * Returns the change that raises the cluster's protocol version, or null unless all nodes support a
 * newer one.
 */
export function raiseProtocol(state: ClusterState, record: ClusterRecord): Change | null {
  const inForce = protocolOf(record);
  let protocol = state.speaks.newest;
  for (const { node } of record.voters) {
    if (node !== state.self.node && !state.membership.peers.has(node)) return null;
  }
  for (const peer of state.membership.peers.values()) {
    if (!isAlive(peer) || peer.heartbeat === null) return null;
    protocol = Math.min(protocol, peer.heartbeat.speaks.newest);
  }
  if (protocol <= inForce) return null;
  const draft = () => {
    const text =
      `All nodes support version ${protocol} of the cluster protocol, and the cluster now uses it`;
    logEvent(state, "info", "protocol-raised", text, { before: inForce, now: protocol });
    return { proposal: { value: { ...record, version: record.version + 1, protocol } }, mints: [] };
  };
  return { purpose: "raise-protocol", baseVersion: record.version, draft };
}
