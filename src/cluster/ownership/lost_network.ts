/** Moves a group away from a node on which clients cannot reach its virtual IP addresses. */
import { describeFaults } from "../../protocol/client_network.ts";
import type { Decision } from "../../protocol/decision.ts";
import { factsOf, lostNetworks, type RankedCandidate } from "./candidates.ts";
import { none, release } from "./decision.ts";
import type { OwnershipInput } from "./input.ts";

/** Why clients would be worse off on `node` than on `other`, as a clause; null: they would not. */
export function whyLessConnected(
  input: OwnershipInput,
  node: string,
  other: string,
): string | null {
  return lostNetworks(input, node) > lostNetworks(input, other)
    ? `${node} ${describeFaults(factsOf(input, node)!.network!.lost)}`
    : null;
}

/** Like {@link whyLessConnected}, but ping targets decide between equally connected nodes. */
export function whyLessReachable(
  input: OwnershipInput,
  node: string,
  other: string,
): string | null {
  if (lostNetworks(input, node) !== lostNetworks(input, other)) {
    return whyLessConnected(input, node, other);
  }
  const [own, theirs] = [factsOf(input, node), factsOf(input, other)];
  if (own === undefined || theirs === undefined) return null;
  const lead = (theirs.reaches ?? 0) - (own.reaches ?? Infinity);
  return lead > Math.max(0, theirs.rating.penalty - own.rating.penalty)
    ? `${other} reaches more ping targets`
    : null;
}

/** Returns null unless one of `others`, which can all run the group, is better connected. */
export function leaveLostNetwork(
  input: OwnershipInput,
  others: readonly RankedCandidate[],
): Decision | null {
  const [best] = others;
  const cause = best && whyLessConnected(input, input.self.node, best.node);
  if (!cause) return null;
  return factsOf(input, best.node)!.network?.outlasts && !input.rests
    ? release("network-lost", `${cause}, so the group moves to ${best.node}`, best.node)
    : none("network-lost-soon", `${cause}. If this persists, the group moves to ${best.node}`);
}
