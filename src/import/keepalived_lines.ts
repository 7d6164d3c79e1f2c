/**
 * Applies keepalived's preprocessing, which lets all nodes share one file. `$NAME=value` defines a
 * substitution, and a line that begins with `@main` applies only to the node that was started with
 * `--config-id=main`.
 *
 * @module
 */

/** Texts may name each other. */
const MAX_DEPTH = 10;
const MAX_LENGTH = 10_000;

/** The ids in conditions, in the order in which they first appear. */
export function configIds(text: string): readonly string[] {
  return [...new Set([...text.matchAll(/^\s*@\^?([\w.-]+)\s/gm)].map(([, id = ""]) => id))];
}

/** The file as the node with this id reads it; lines that are not for it are empty. */
export function linesFor(text: string, id: string | undefined): string {
  const texts = new Map<string, string>();
  const filled = (line: string): string => {
    let result = line;
    for (let depth = 0; depth < MAX_DEPTH && result.length < MAX_LENGTH; depth++) {
      const next = result.replace(
        /\$(?:\{(\w+)\}|(\w+)(?=\s|$))/g,
        (whole, inBraces, bare) => texts.get(inBraces ?? bare) ?? whole,
      );
      if (next === result) break;
      result = next;
    }
    return result;
  };
  return text.split("\n").map((line) => {
    const [, name, value = ""] = /^\s*\$(\w+)=(.*)$/.exec(line) ?? [];
    if (name !== undefined) {
      texts.set(name, value.trim());
      return "";
    }
    const [, not, wanted, rest = ""] = /^\s*@(\^?)([\w.-]+)\s+(.*)$/.exec(filled(line)) ?? [];
    if (wanted === undefined) return filled(line);
    if ((wanted === id) === (not === "^")) return "";
    const [, inner, its = ""] = /^\$(\w+)=(.*)$/.exec(rest) ?? [];
    if (inner === undefined) return filled(rest);
    texts.set(inner, its.trim());
    return "";
  }).join("\n");
}
