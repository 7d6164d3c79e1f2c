/** Explains the REFUSED codes of a replication link to the node that was refused. */
import type { LinkRefusal } from "./link_messages.ts";

/** The fix for two nodes that have no version of the link in common. */
export const VERSION_ADVICE =
  "Upgrade the older node. If it is older than bascule 0.6.0, upgrade it to 0.6.0 first";

/** The cause and the fix for each code. "It" is the peer that refused the connection. */
export const REFUSAL_ADVICE: Readonly<Record<LinkRefusal, string>> = {
  protocol: "it did not understand the request",
  version: `the two nodes have no protocol version in common. ${VERSION_ADVICE}`,
  cluster: "it belongs to a different cluster",
  key: "it does not have the active cluster key. Copy the key file to the peer",
  volume: "it does not serve this volume. Compare the configuration files of both nodes",
  node: "it does not list the connecting node as a replica. Compare the configuration files of " +
    "both nodes",
  self: "it has the same node name as the connecting node",
  proof: "it has a different key with the same number. Compare the key files of both nodes",
  encryption: "only one node has encrypt = true. Compare the configuration files of both nodes",
};
