/**
 * Priority between colocated groups (`together_with`) across a partial network partition.
 *
 * An owner never gives up a group for a node that it cannot reach. If only such a node can run a partner
 * of higher priority, that partner would stay down. It therefore starts regardless, provided that the
 * other group can follow. The owner learns of the start from the other voters and releases its group.
 */
import { place, type PlacementRequest } from "../../../config/constraints/placement.ts";
import type { ReadonlyState } from "../../state/cluster_state.ts";
import { isMutuallyReachable } from "../../state/peer_state.ts";
import { gatherFacts, gatherGroupFacts } from "./facts.ts";
import { eligibleNodes } from "./group_location.ts";

/** Deadtimes in which the unreachable node may still start the partner itself, or become reachable. */
const PATIENCE = 5;

/** The groups on unresponsive nodes that lose their place. The claims are in order of priority. */
export function overruledAmong(
  state: ReadonlyState,
  claims: readonly PlacementRequest[],
): string[] {
  const isStranded = ({ at }: PlacementRequest) =>
    at !== undefined && silenceOf(state, at) !== null;
  return claims.filter((claim, rank) =>
    isStranded(claim) && claims.slice(0, rank).some((superior) => {
      if (!claim.partners.includes(superior.name)) return false;
      if (superior.at !== undefined) return !isStranded(superior);
      return isOverdue(state, superior, claim.at!) && canLead(state, claims, superior, claim.at!);
    })
  ).map(({ name }) => name);
}

/** The claim that a group would have if it were not running. */
export function unplaced(state: ReadonlyState, claim: PlacementRequest): PlacementRequest {
  const nodes = eligibleNodes(gatherFacts(state, state.groups.get(claim.name)!));
  return { ...claim, nodes, at: undefined, isRooted: false };
}

/** Whether `node` has had its time to start the group, and has the same constraints as this node. */
function isOverdue(state: ReadonlyState, { name }: PlacementRequest, node: string): boolean {
  const { hash } = state.config;
  const { freeFor } = gatherGroupFacts(state, state.groups.get(name)!);
  return (state.membership.peers.get(node)!.heartbeat?.configHash ?? hash) === hash &&
    Math.min(silenceOf(state, node)!, freeFor ?? 0) >= PATIENCE * state.timing.deadtime;
}

/** Whether a responsive node has room for a group and for all of its partners that run on `node`. */
function canLead(
  state: ReadonlyState,
  claims: readonly PlacementRequest[],
  leader: PlacementRequest,
  node: string,
): boolean {
  const followers = claims.slice(claims.indexOf(leader))
    .filter(({ name, at }) => at === node && leader.partners.includes(name));
  const places = place(
    claims.map((each) => followers.includes(each) ? unplaced(state, each) : each),
  );
  return [leader, ...followers].every(({ name }) => places.has(name));
}

/** Milliseconds since an unresponsive node last responded, or null if the node is responsive. */
function silenceOf({ membership, now, timing }: ReadonlyState, node: string): number | null {
  const peer = membership.peers.get(node);
  return peer === undefined || isMutuallyReachable(peer, timing) ? null : now - peer.answeredAt;
}
