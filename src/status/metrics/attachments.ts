/** The metrics of the attachments of shared volumes. */
import type { AttachmentStatus } from "../../attachment/types.ts";
import { gauge, type Metrics, type Scope } from "./metric.ts";

const ATTACHMENTS: Scope<AttachmentStatus> = {
  labels: ["volume", "group", "node"],
  items: ({ volumes }) =>
    volumes.flatMap(({ name, shared }) => {
      // A node can briefly be listed with two epochs, but a series must appear only once.
      const byNode = new Map(shared?.attachments.map((each) => [each.node, each]));
      return [...byNode.values()].map((each) => [[name, each.group, each.node], each] as const);
    }),
};

/** The node with the Primary reports all attachments, and every other node reports its own. */
export const ATTACHMENT_METRICS: Metrics = {
  attachment_up: gauge(
    ATTACHMENTS,
    "Whether the node is attached to the Primary.",
    ({ state }) => state === "attached",
  ),
  attachment_waiting_requests: gauge(
    ATTACHMENTS,
    "Number of requests that wait for a connection to the Primary.",
    ({ waiting }) => waiting,
  ),
};
