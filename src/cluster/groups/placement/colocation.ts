/**
 * Colocation constraints (`together_with`, `never_with`). Passes the known state to
 * `config/constraints/placement.ts` and provides the result for decisions.
 */
import {
  place,
  type PlacementRequest,
  type Places,
} from "../../../config/constraints/placement.ts";
import { requiresPrimary } from "../../../config/constraints/check_results.ts";
import { sameIncarnation } from "../../../protocol/ballot.ts";
import { factsOf, lostNetworks, nodeIneligibility } from "../../ownership/candidates.ts";
import type { NodeFacts, OwnershipInput } from "../../ownership/input.ts";
import { knownGroup, type ReadonlyState } from "../../state/cluster_state.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";
import { gatherFacts } from "./facts.ts";
import { eligibleNodes, groupsNamed, holderOf, nodeReports } from "./group_location.ts";
import { overruledAmong, unplaced } from "./overruled_partner.ts";

/** The latest results of `place` for each group, with their inputs. They only save time. */
const PLANS = new WeakMap<object, Record<string, { key: string; places: Places }>>();

/**
 * Whether colocation constraints currently apply to the group. A stopped group runs only its
 * volumes, and is exempt.
 */
export function isPlaced(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return group.constraints.placed.length > 1 && !knownGroup(state, group)?.stopped;
}

/**
 * Returns the node on which the group may be running, unless only its volumes are started there.
 */
export function occupiedBy(state: ReadonlyState, group: ReadonlyGroup): string | undefined {
  const node = holderOf(state, group);
  return node === null || nodeReports(state, node, "volumesOnly", group) ? undefined : node;
}

/**
 * Computes the nodes of a group and of all groups that share colocation constraints with it.
 * `supposed` overrides the group's request, to evaluate a possible move.
 */
export function computePlacement(
  state: ReadonlyState,
  group: ReadonlyGroup,
  supposed?: Partial<PlacementRequest>,
): Places {
  const claims = claimsAround(state, group).map((each) => ({
    ...each,
    ...(each.name === group.config.name && supposed),
  })).sort((a, b) => Number(b.isFixed) - Number(a.isFixed));
  const key = JSON.stringify(claims);
  const slot = supposed === undefined ? "actual" : "supposed";
  const plans = PLANS.get(group) ?? {};
  PLANS.set(group, plans);
  if (plans[slot]?.key !== key) plans[slot] = { key, places: place(claims) };
  return plans[slot].places;
}

/** `isFixed`: the constraints cannot move the group. `isOverruled`: see `overruled_partner.ts`. */
type GroupClaim = PlacementRequest & { readonly isFixed: boolean; readonly isOverruled?: boolean };

/** The claims of a group and of those that are placed with it, in order of priority. */
export function claimsAround(
  state: ReadonlyState,
  { constraints: ties }: ReadonlyGroup,
): GroupClaim[] {
  const claims = groupsNamed(state, ties.placed).map((each) => claimOf(state, each));
  const overruled = overruledAmong(state, claims);
  return claims.map((each) =>
    overruled.includes(each.name)
      ? { ...unplaced(state, each), isFixed: false, isOverruled: true }
      : each
  );
}

/** The nodes that a group asks for. It displaces a lesser rival rather than become unreachable. */
export function claimedNodes(
  { config, constraints: ties }: ReadonlyGroup,
  input: OwnershipInput,
): string[] {
  const able = eligibleNodes(input);
  const lesser = ties.placed.slice(ties.placed.indexOf(config.name) + 1);
  return lesser.some((name) => ties.rivals.includes(name))
    ? able.filter((node) => lostNetworks(input, node) === lostNetworks(input, able[0]!))
    : able;
}

function claimOf(state: ReadonlyState, group: ReadonlyGroup): GroupClaim {
  const { config: { name }, constraints: { partners, rivals } } = group;
  const input = gatherFacts(state, group);
  const { record } = input;
  const claim = { name, partners, rivals, isFixed: false, wanted: record?.wanted };
  if (record?.stopped || isUnread(state, group)) return { ...claim, nodes: [] };
  const able = claimedNodes(group, input);
  const at = occupiedBy(state, group);
  if (at === undefined) {
    // A move must not bring groups back to the node that they have just left for a better one.
    const isBest = claim.wanted !== undefined && claim.wanted === able[0] &&
      failingLeader(state, group, claim.wanted) === null;
    return { ...claim, nodes: able, wanted: isBest ? claim.wanted : undefined };
  }
  const facts = factsOf(input, at);
  // Treat the group as immovable if its node could compute a different placement, or has not
  // adopted it yet.
  if (!facts?.alive || !facts.sameConfig || !sameIncarnation(record?.owner, facts)) {
    return { ...claim, nodes: [at], at, isFixed: true };
  }
  const leaves = nodeReports(state, at, "leaving", group);
  // To stay, an owner needs neither an eligible replica nor the newest configuration.
  const { conflict: _conflict, ...asOwner } = facts;
  const rating = { ...facts.rating, pending: undefined };
  const mayStay = !leaves && nodeIneligibility({ ...asOwner, oldFile: false, rating }) === null;
  const wanted = claim.wanted === at ? undefined : claim.wanted;
  // Any other eligible node is a second primary, which may be outdated.
  const isRooted = mayStay && (group.config.checks?.some(requiresPrimary) ?? false);
  return { ...claim, nodes: mayStay ? [...able, at] : able, at, leaves, wanted, isRooted };
}

/** The partner whose settings apply to all groups that are colocated with this one. */
export function leaderOf(state: ReadonlyState, group: ReadonlyGroup): ReadonlyGroup {
  const { placed, partners } = group.constraints;
  return groupsNamed(state, placed).find((each) =>
    partners.includes(each.config.name) && !knownGroup(state, each)?.stopped
  ) ?? group;
}

/** The first of a placed group's partners, if its checks or pings rate `node` below its best node. */
export function failingLeader(
  state: ReadonlyState,
  group: ReadonlyGroup,
  node: string,
): string | null {
  const input = gatherFacts(state, leaderOf(state, group));
  const [best = node] = eligibleNodes(input);
  const [there, here] = [factsOf(input, best)!, factsOf(input, node)!];
  const isWorse = there.rating.penalty < here.rating.penalty ||
    (there.reaches ?? 0) > (here.reaches ?? Infinity);
  return isWorse ? input.group.name : null;
}

/** Whether the group's register has not been read yet. */
export function isUnread(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return state.registers.get(group.register)!.known === null;
}

/**
 * Describes the colocation constraint that rules out a node, or returns null. The text is meant to
 * follow the node's name.
 */
export function violatedConstraint(
  { config, constraints: ties }: ReadonlyGroup,
  node: string,
  placeOf: (group: string) => string | undefined,
): string | null {
  const rival = ties.rivals.find((name) => placeOf(name) === node);
  if (rival !== undefined) return `is assigned to group ${rival} (never_with)`;
  const partner = ties.partners.find((name) =>
    name !== config.name && (placeOf(name) ?? node) !== node
  );
  return partner === undefined ? null : `is not the node of group ${partner} (together_with)`;
}

/**
 * Adds to each node's facts the colocation constraint that rules it out, if any. With `running`, the
 * groups that are only being retried are no obstacle.
 */
export function withConstraints(
  state: ReadonlyState,
  group: ReadonlyGroup,
  input: OwnershipInput,
  obstacles: "all" | "running" = "all",
): OwnershipInput {
  if (!isPlaced(state, group)) return input;
  // A group that no node can take has no placement yet, and may need a resync to any node.
  const hasNodes = eligibleNodes(input).length > 0;
  const isResort = ({ failed }: NodeFacts) => failed?.retryIn !== undefined;
  if (!hasNodes && !input.nodes.some(isResort)) return input;
  const places = computePlacement(state, group);
  const nodes = input.nodes.map((facts) => {
    // A node that is out of contact has its turn before the banned nodes, under the same constraints.
    const isApart = facts.cutOff || facts.isHeardElsewhere;
    const isRetry = isResort(facts) || !hasNodes && isApart;
    const placeOf = isRetry && obstacles === "all"
      ? placesForRetry(state, group, places, !isApart && facts.node !== state.self.node)
      : (name: string) => places.get(name);
    const tie = isRetry || hasNodes ? violatedConstraint(group, facts.node, placeOf) : null;
    return tie === null ? facts : { ...facts, tie };
  });
  return { ...input, nodes };
}

/**
 * A group that is being retried has no place, but other retries must respect its node. If two such
 * groups were taken at the same time, only the one of lower priority gives way. An owner judges a
 * reachable peer as that peer does, because it would otherwise release a group that it must take again.
 */
function placesForRetry(
  state: ReadonlyState,
  { phase, config, constraints: { placed } }: ReadonlyGroup,
  places: Places,
  isReachablePeer: boolean,
): (group: string) => string | undefined {
  const respectsAll = phase === "idle" || isReachablePeer;
  const respected = respectsAll ? placed : placed.slice(0, placed.indexOf(config.name));
  return (name) =>
    places.get(name) ??
      (respected.includes(name) ? occupiedBy(state, state.groups.get(name)!) : undefined);
}

/**
 * Whether a `never_with` group has resources on this node. This check uses only local state, so
 * outdated reports cannot affect it.
 */
export function hasRivalHere(state: ReadonlyState, { constraints: ties }: ReadonlyGroup): boolean {
  return groupsNamed(state, ties.rivals).some((
    { phase, volumeSubset, leftoverEpoch },
  ) =>
    leftoverEpoch !== null ||
    volumeSubset === null && (phase === "starting" || phase === "running" || phase === "stopping")
  );
}
