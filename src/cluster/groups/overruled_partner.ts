/**
 * Priority between colocated groups (`together_with`) across a partial network partition.
 *
 * An owner never gives up a group for a node that it cannot reach. If only such a node can run a partner
 * of higher priority, that partner would stay down. It therefore starts regardless. The owner learns of
 * the start from the other voters and releases its own group, which then follows.
 */
import { type ClusterState, knownGroup } from "../state/cluster_state.ts";
import type { Group } from "../state/group_state.ts";
import { answers } from "../state/peer_state.ts";
import { gatherFacts } from "./facts.ts";
import { ableNodes, groupsNamed, holderOf } from "./whereabouts.ts";

/** Deadtimes in which the unreachable node may still start the partner itself, or become reachable. */
const PATIENCE = 5;

/** Whether the placement ignores that this group runs on `node`. */
export function isOverruled(state: ClusterState, { config, ties }: Group, node: string): boolean {
  const silence = silenceOf(state, node);
  if (silence === null) return false;
  const superiors = ties.placed.slice(0, ties.placed.indexOf(config.name))
    .filter((name) => ties.partners.includes(name));
  return groupsNamed(state, superiors).some((superior) => {
    if (knownGroup(state, superior)?.stopped) return false;
    const holder = holderOf(state, superior);
    if (holder !== null) return silenceOf(state, holder) === null;
    const input = gatherFacts(state, superior);
    return Math.min(silence, input.freeFor ?? 0) >= PATIENCE * state.timing.deadtime &&
      ableNodes(input).length > 0;
  });
}

/** Milliseconds since an unresponsive node last responded, or null if the node is responsive. */
function silenceOf({ membership, now, timing }: ClusterState, node: string): number | null {
  const peer = membership.peers.get(node);
  return peer === undefined || answers(peer, timing) ? null : now - peer.answeredAt;
}
