/** The metrics of the cluster as a whole, of its nodes and of their heartbeat links. */
import { sharedLinks } from "../shared_links.ts";
import type { LinkStatus, NodeStatus, StatusDocument } from "../types.ts";
import { AGENT, counter, gauge, type Metrics, type Scope, seconds } from "./metric.ts";

const IDENTITY: Scope<StatusDocument> = {
  labels: ["cluster", "node", "version"],
  items: (document) => [[[document.cluster, document.node, document.version ?? ""], document]],
};

const NODES: Scope<NodeStatus> = {
  labels: ["node"],
  items: ({ nodes }) => nodes.map((node) => [[node.name], node]),
};

/** The last results of an offline node are omitted, because they may be outdated. */
function results(label: string, key: "checks" | "reach"): Scope<boolean> {
  return {
    labels: ["node", label],
    items: ({ nodes }) =>
      nodes.filter(({ state }) => state !== "offline").flatMap((node) =>
        Object.entries(node[key] ?? {}).map(([name, passes]) =>
          [[node.name, name], passes] as const
        )
      ),
  };
}

/** A link that the scraped node does not have is omitted, because it would always be down. */
const LINKS: Scope<LinkStatus> = {
  labels: ["peer", "link", "address"],
  items: (document) =>
    document.nodes.filter(({ name }) => name !== document.node).flatMap((peer) =>
      sharedLinks(document, peer)
        .map((link, index) => [[peer.name, `${index}`, link.address], link] as const)
    ),
};

/** The metrics of the agent, the quorum, the nodes and the links. */
export const CLUSTER_METRICS: Metrics = {
  info: gauge(IDENTITY, "Always 1. The labels identify the scraped agent.", () => 1),
  maintenance: gauge(
    AGENT,
    "1 if the cluster is in maintenance mode, otherwise 0.",
    ({ maintenance }) => maintenance === true,
  ),
  quorum: gauge(
    AGENT,
    "1 if the scraped node has quorum, otherwise 0.",
    ({ quorum }) => quorum.have,
  ),
  quorum_votes: gauge(
    AGENT,
    "Number of reachable voters, including the scraped node.",
    ({ quorum }) => quorum.votes,
  ),
  quorum_expected_votes: gauge(AGENT, "Total number of voters.", ({ quorum }) => quorum.expected),
  node_online: gauge(
    NODES,
    "1 if the node is online or in standby mode, 0 if it is late or offline.",
    ({ state }) => state === "online" || state === "standby",
  ),
  node_standby: gauge(
    NODES,
    "1 if the node is reachable and in standby mode, otherwise 0.",
    ({ state }) => state === "standby",
  ),
  check_passing: gauge(
    results("check", "checks"),
    "1 if the named check passes on the node, otherwise 0.",
    (passes) => passes,
  ),
  ping_reachable: gauge(
    results("target", "reach"),
    "1 if the node reaches the ping target, otherwise 0.",
    (passes) => passes,
  ),
  link_up: gauge(
    LINKS,
    "1 if a packet from the peer has arrived on the link within deadtime, otherwise 0.",
    ({ up }) => up,
  ),
  link_heartbeats_received_total: counter(
    LINKS,
    "Number of the peer's heartbeats that arrived on the link.",
    ({ received }) => received,
  ),
  link_heartbeats_lost_total: counter(
    LINKS,
    "Number of the peer's heartbeats that did not arrive on the link.",
    ({ lost }) => lost,
  ),
  link_round_trip_seconds: gauge(
    LINKS,
    "Median of the latest round-trip times of heartbeats on the link.",
    ({ roundTripMs }) => seconds(roundTripMs),
  ),
};
