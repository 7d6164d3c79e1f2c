/**
 * Which node is at fault for a heartbeat link that is down. A node whose cable is unplugged observes
 * only that the other nodes are silent, so `health`, `status` and the dashboard all use this diagnosis.
 */
import { count } from "../../base/format.ts";
import { sharedLinks } from "../shared_links.ts";
import type { NodeStatus } from "../types.ts";
import type { Survey } from "./survey.ts";

/** `unmeasured`: the reporting node is not on that network. */
export type LinkState = "up" | "down" | "unknown" | "unmeasured";

/** The fault of one heartbeat network. */
export interface LinkFault {
  /** The reachable nodes between which it carries no heartbeats. */
  readonly pairs: readonly (readonly [NodeStatus, NodeStatus])[];
  /** The one node that all pairs have in common, or else every node that may be at fault. */
  readonly ends: readonly NodeStatus[];
}

/** Diagnoses the network of the links with this index. Both lists are empty if it works. */
export function linkFault(survey: Survey, index: number): LinkFault {
  const nodes = survey.online.filter(({ links }) => index < links.length);
  const pairs = nodes.flatMap((one, at) => nodes.slice(at + 1).map((it) => [one, it] as const))
    .filter(([one, other]) => survey.isLinkDown(index, one.name, other.name));
  const affected = nodes.filter((node) => pairs.some((pair) => pair.includes(node)));
  const common = affected.filter((node) => pairs.every((pair) => pair.includes(node)));
  return { pairs, ends: common.length > 0 ? common : affected };
}

/** The state of each link of each node, by the node's name. */
export function linkStates(survey: Survey): Map<string, LinkState[]> {
  const { document, online, offline } = survey;
  const networks = Math.max(0, ...document.nodes.map(({ links }) => links.length));
  const faults = Array.from({ length: networks }, (_, index) => linkFault(survey, index));
  const isAlone = online.length === 1 && offline.length > 0;
  const stateOf = (node: NodeStatus, index: number): LinkState => {
    const { pairs, ends } = faults[index]!;
    const { up } = node.links[index]!;
    if (ends.includes(node)) return "down";
    if (index >= sharedLinks(document, node).length) return "unmeasured";
    if (node.name === document.node) return !up ? "down" : isAlone ? "unknown" : "up";
    const isFaultOfOther = pairs.some((pair) => pair.includes(node));
    return up || isFaultOfOther ? "up" : "unknown";
  };
  return new Map(
    document.nodes.map((node) => [node.name, node.links.map((_, index) => stateOf(node, index))]),
  );
}

/** Counts the links that are up, as in `1 of 2 up`, or with `isLong` as in `1 of 2 links up`. */
export function linksText(states: readonly LinkState[], isLong = false): string {
  const measured = states.filter((state) => state !== "unmeasured");
  if (measured.length > 0 && measured.every((state) => state === "unknown")) {
    return isLong ? "state of its links unknown" : "unknown";
  }
  const up = measured.filter((state) => state === "up").length;
  return `${up} of ${isLong ? count(measured.length, "link") : measured.length} up`;
}
