/**
 * Preserves each node's own `[paths]`. With another node's paths, an agent would not find its
 * recorded votes.
 */
import { isDeepStrictEqual } from "node:util";
import { getStaticTOMLValue, parseTOML } from "toml-eslint-parser";
import { tomlString } from "../../base/quote.ts";

const parse = (text: string) => parseTOML(text, { tomlVersion: "1.1" });

/**
 * Returns the valid configuration `next` with the `[paths]` of `former`, or undefined if `former`
 * is too malformed to read its paths.
 */
export function withOwnPaths(next: string, former: string): string | undefined {
  const own = pathsIn(former);
  if (own === undefined) return undefined;
  if (isDeepStrictEqual(own, pathsIn(next))) return next;
  const rest = withoutPaths(next);
  // Keep the node's own layout of the table, or an up-to-date file would be reported as different.
  if (withoutPaths(former).trimEnd() === rest.trimEnd()) return former;
  return own.length === 0 ? rest : `${rest.trimEnd()}\n\n[paths]\n${own.join("")}`;
}

/** A malformed text is returned unchanged. */
function withoutPaths(text: string): string {
  try {
    return parse(text).body[0].body.filter(({ key }) => getStaticTOMLValue(key)[0] === "paths")
      .reduceRight((rest, { range: [from, to] }) => rest.slice(0, from) + rest.slice(to), text);
  } catch {
    return text;
  }
}

function pathsIn(text: string): string[] | undefined {
  try {
    const { paths = {} } = getStaticTOMLValue(parse(text));
    return Object.entries(paths).filter(([key]) => key === "state" || key === "runtime")
      .map(([key, path]) => `${key} = ${tomlString(String(path))}\n`);
  } catch {
    return /^[^#\n]*\b(state|runtime)\b/m.test(text) ? undefined : [];
  }
}
