/**
 * Idioms that the manual and the messages must not contain, each with its standard replacement.
 * `deno task doc` checks the English pages, the sample files, and the strings and module comments of
 * the source.
 *
 * @module
 */

const IDIOMS: readonly (readonly [idiom: RegExp, replacement: string])[] = [
  [/\bmend(s|ing)?\b|(?<!")\bmended\b/gi, '"fix" or "repair"'],
  [/\banew\b/gi, '"again"'],
  [/\bin(to)?\s+force\b/gi, '"apply" or "take effect"'],
  [/\bspeaks?\s+against\b/gi, '"rules out"'],
  [/\bby\s+and\s+by\b/gi, '"periodically"'],
  [/\bfor\s+good\b/gi, '"permanently"'],
  [/\ball\s+the\s+same\b/gi, '"anyway"'],
  [/\bwhoever\b/gi, "the noun"],
  [/\bsay\s+\\?[`"]bascule\b/gi, '"run"'],
  [/\btakeovers?\b(?![`-])(?<!task takeovers)/g, '"failover"'],
  [/\b(serveur-[ab]|temoin)\b/g, "node1, node2 or witness"],
];

/** Seven hexadecimal digits that are neither a number, a word nor a part of a path. */
const COMMIT = /(?<![\w/#-])(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7}(?![\w.…-]*[\w…])/g;
/** The compatibility table on this page is the only place for commit hashes. */
const UPGRADE_PAGE = "docs/upgrade.md";

/** The module comment and the string literals of a source file; the rest is blanked out. */
function proseOf(source: string): string {
  const parts = /\/\*[^]*?\*\/|\/\/.*|"(?:[^"\\\n]|\\.)*"|`(?:[^`\\]|\\.)*`|[^\n]/g;
  return source.replace(parts, (part) => {
    const isProse = /^["`][^]/.test(part) && part.includes(" ") ||
      part.startsWith("/**") && part.includes("@module");
    return isProse ? part : part.replace(/[^\n]/g, " ");
  });
}

/** Whether a file holds English text that users read. */
export function isChecked(path: string): boolean {
  return /^(README\.md|CONTRIBUTING\.md|main\.ts|(docs|config)\/.*|src\/.*\.ts)$/.test(path) &&
    path !== "docs/fr.md";
}

/** The idioms in a file, each with its place and its replacement. */
export function idiomsIn(path: string, text: string): { where: string; what: string }[] {
  const isSource = path.endsWith(".ts");
  const prose = isSource ? proseOf(text) : text;
  const rules = isSource || path === UPGRADE_PAGE
    ? IDIOMS
    : [...IDIOMS, [COMMIT, "a version number"] as const];
  return rules.flatMap(([idiom, replacement]) =>
    [...prose.matchAll(idiom)].map(({ 0: found, index }) => ({
      where: `${path}:${prose.slice(0, index).split("\n").length}`,
      what: `replace "${found.replace(/\s+/g, " ")}" with ${replacement}`,
    }))
  );
}
