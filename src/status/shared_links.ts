/** Selects the heartbeat links whose state the reporting node can know. */
import type { LinkStatus, NodeStatus, StatusDocument } from "./types.ts";

/**
 * Returns the links of a node that the reporting node also has. No heartbeat can arrive on the
 * others, so the status document always lists them as down.
 */
export function sharedLinks(document: StatusDocument, { links }: NodeStatus): LinkStatus[] {
  return links.slice(0, document.nodes.find(({ name }) => name === document.node)?.links.length);
}
