/**
 * Places groups that are linked by colocation constraints. Every node computes the same placement
 * from the same facts. Moving a group towards that placement does not change the result, so groups
 * do not move back and forth.
 *
 * The code in this folder is pure. Both the cluster core and the configuration check use it.
 *
 * @module
 */

/**
 * The maximum number of groups that colocation constraints may link. It bounds the search, which
 * may try every permutation.
 */
export const MAX_LINKED_GROUPS = 8;

/** The requirements and the current location of one group that is to be placed. */
export interface PlacementRequest {
  readonly name: string;
  readonly partners: readonly string[];
  readonly rivals: readonly string[];
  /** The nodes that can run the group, in order of preference. */
  readonly nodes: readonly string[];
  /** The group's current node, if it has one. */
  readonly at?: string | undefined;
  /** Whether the group must leave its current node regardless of the placement. */
  readonly leaves?: boolean;
  /** Whether only a manual move of this group can take it from its current node to another. */
  readonly isRooted?: boolean;
  /** The target of a manual move that has not finished yet. */
  readonly wanted?: string | undefined;
}

/** Maps each group to its node. A group that cannot be placed has no entry. */
export type Places = ReadonlyMap<string, string>;

/** Colocated groups, which are placed on one node as a unit. */
interface Bundle {
  readonly names: readonly string[];
  readonly rivals: readonly string[];
  readonly nodes: readonly string[];
  /**
   * The order in which bundles choose a node: manually moved ones, then running ones, then the
   * rest.
   */
  readonly priority: number;
}

/**
 * Places the groups in order of priority. Earlier groups may be moved to make room for a later one,
 * but are never left without a node.
 */
export function place(claims: readonly PlacementRequest[]): Places {
  const admitted: PlacementRequest[] = [];
  let places: Places = new Map();
  for (const claim of claims) {
    const found = search(bundlesOf([...admitted, claim]), new Map());
    if (found === null) continue;
    admitted.push(claim);
    places = found;
  }
  return places;
}

function bundlesOf(claims: readonly PlacementRequest[]): Bundle[] {
  return claims.flatMap((first) => {
    const all = claims.filter(({ name }) => first.partners.includes(name));
    if (all[0] !== first) return [];
    const common = first.nodes.filter((node) => all.every((each) => accepts(each, node)));
    const fits = (node: string | undefined): node is string => common.includes(node ?? "");
    const wanted = all.map((each) => each.wanted).find(fits);
    const placed = all.find(({ at }) => fits(at));
    const stays = placed?.leaves ? undefined : placed?.at;
    const rivals = [...new Set(all.flatMap((each) => each.rivals))];
    return [{
      names: all.map(({ name }) => name),
      rivals,
      // Each `never_with` group blocks at most one node, so further choices are never needed.
      nodes: [...new Set([wanted, stays, ...common].filter(fits))].slice(0, rivals.length + 1),
      priority: wanted !== undefined ? 0 : stays !== undefined ? 1 : 2,
    }];
  }).sort((a, b) => a.priority - b.priority);
}

function accepts({ nodes, isRooted, at, wanted }: PlacementRequest, node: string): boolean {
  return nodes.includes(node) && (!isRooted || node === at || node === wanted);
}

function search([bundle, ...rest]: readonly Bundle[], places: Map<string, string>): Places | null {
  if (bundle === undefined) return places;
  for (const node of bundle.nodes) {
    if (bundle.rivals.some((rival) => places.get(rival) === node)) continue;
    for (const name of bundle.names) places.set(name, node);
    if (search(rest, places) !== null) return places;
    for (const name of bundle.names) places.delete(name);
  }
  return null;
}
