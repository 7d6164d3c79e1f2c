/**
 * Places groups that are linked by colocation constraints. Every node computes the same placement
 * from the same facts. Moving a group towards that placement does not change the result, so groups
 * do not move back and forth.
 *
 * The code in this folder is pure. Both the cluster core and the configuration check use it.
 *
 * @module
 */

/** Most groups that are placed together: the search may try every order of them. */
export const MOST_PLACED = 8;

/** A group that wants a node. */
export interface Claim {
  readonly name: string;
  readonly partners: readonly string[];
  readonly rivals: readonly string[];
  /** Those that can run it, the most wanted first. */
  readonly nodes: readonly string[];
  /** Where it is, unless that is nowhere. */
  readonly at?: string | undefined;
  /** It goes away from there in any case. */
  readonly leaves?: boolean;
  /** Where an operator moved it, while it is not there yet. */
  readonly wanted?: string | undefined;
}

/** Nodes by group; a group that is absent has no room. */
export type Places = ReadonlyMap<string, string>;

/** Partners, which go to one node. */
interface Bundle {
  readonly names: readonly string[];
  readonly rivals: readonly string[];
  readonly nodes: readonly string[];
  /** Who chooses first: what an operator moves, then what runs, then the rest. */
  readonly turn: number;
}

/** Gives each group a place for which there is room beside those before it, wherever these have to go for that. */
export function place(claims: readonly Claim[]): Places {
  const admitted: Claim[] = [];
  let places: Places = new Map();
  for (const claim of claims) {
    const found = search(bundlesOf([...admitted, claim]), new Map());
    if (found === null) continue;
    admitted.push(claim);
    places = found;
  }
  return places;
}

function bundlesOf(claims: readonly Claim[]): Bundle[] {
  return claims.flatMap((first) => {
    const all = claims.filter(({ name }) => first.partners.includes(name));
    if (all[0] !== first) return [];
    const common = first.nodes.filter((node) => all.every(({ nodes }) => nodes.includes(node)));
    const fits = (node: string | undefined): node is string => common.includes(node ?? "");
    const wanted = all.map((each) => each.wanted).find(fits);
    const placed = all.find(({ at }) => fits(at));
    const stays = placed?.leaves ? undefined : placed?.at;
    const rivals = [...new Set(all.flatMap((each) => each.rivals))];
    return [{
      names: all.map(({ name }) => name),
      rivals,
      // Its rivals cannot fill more than so many.
      nodes: [...new Set([wanted, stays, ...common].filter(fits))].slice(0, rivals.length + 1),
      turn: wanted !== undefined ? 0 : stays !== undefined ? 1 : 2,
    }];
  }).sort((a, b) => a.turn - b.turn);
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
