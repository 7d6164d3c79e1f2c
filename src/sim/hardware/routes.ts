/**
 * Parses the names of network routes: `a>b/0` (from a to b on link 0), `a-b` (both directions on
 * all paths) and `a-*\/r` (all replication traffic of a). Node names may contain dashes.
 */

/** One direction of a network path between two machines. */
export interface Route {
  readonly from: number;
  readonly to: number;
  /** The index of a link. The index after the last link is the separate replication path. */
  readonly path: number;
}

/** The nodes and paths that a route pattern can refer to. */
export interface Topology {
  readonly nodes: readonly string[];
  readonly links: number;
  /** The number of links, plus one if replication has a separate path. */
  readonly paths: number;
  /** Paths that carry replication. */
  readonly replication: readonly number[];
}

/** An invalid route pattern. The message lists the valid names. */
export class RouteError extends Error {
  override readonly name = "RouteError";
}

/** All routes that a pattern names. Throws a {@linkcode RouteError}. */
export function routesOf(pattern: string, places: Topology): Route[] {
  const slash = pattern.lastIndexOf("/");
  const ends = slash < 0 ? pattern : pattern.slice(0, slash);
  const paths = pathsOf(pattern, slash < 0 ? "*" : pattern.slice(slash + 1), places);
  const { from, to, both } = endsOf(pattern, ends, places);
  const routes: Route[] = [];
  for (let a = 0; a < places.nodes.length; a++) {
    for (let b = 0; b < places.nodes.length; b++) {
      if (a === b) continue;
      const named = (from < 0 || from === a) && (to < 0 || to === b) ||
        both && (from < 0 || from === b) && (to < 0 || to === a);
      if (named) { for (const path of paths) routes.push({ from: a, to: b, path }); }
    }
  }
  return routes;
}

function pathsOf(pattern: string, text: string, places: Topology): number[] {
  if (text === "*") return Array.from({ length: places.paths }, (_, path) => path);
  if (text === "r") return [...places.replication];
  const link = Number(text);
  if (/^\d+$/.test(text) && link < places.links) return [link];
  const all = Array.from({ length: places.links }, (_, each) => each);
  throw new RouteError(
    `${pattern}: there is no link named ${text}. The links are ${all.join(", ")}, and r for ` +
      "replication",
  );
}

/** Parses the two node names of a pattern into indexes, with -1 for `*`. */
function endsOf(
  pattern: string,
  text: string,
  { nodes }: Topology,
): { from: number; to: number; both: boolean } {
  const index = (name: string) => name === "*" ? -1 : nodes.indexOf(name);
  for (let at = 1; at < text.length - 1; at++) {
    const sign = text[at];
    if (sign !== "-" && sign !== ">") continue;
    const [first, second] = [text.slice(0, at), text.slice(at + 1)];
    const known = (name: string) => name === "*" || nodes.includes(name);
    if (!known(first) || !known(second) || (first === second && first !== "*")) continue;
    return { from: index(first), to: index(second), both: sign === "-" };
  }
  throw new RouteError(
    `${pattern}: expected two node names. Use NODE-NODE for both directions or NODE>NODE for ` +
      `one direction, and add /LINK for a single link. The nodes are ${nodes.join(", ")}; * ` +
      "matches any node",
  );
}
