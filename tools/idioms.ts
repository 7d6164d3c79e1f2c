/**
 * Idioms that no text may contain, each with its standard replacement. `deno task doc` checks the
 * English pages, the sample files, and all comments, messages and test names.
 *
 * @module
 */

const IDIOMS: readonly (readonly [idiom: RegExp, replacement: string])[] = [
  [/\bmend(s|ing|ed)?\b/gi, '"fix" or "repair"'],
  [/\banew\b/gi, '"again"'],
  [/\bin(to)?\s+force\b/gi, '"apply" or "take effect"'],
  [/\bspeaks?\s+against\b/gi, '"rules out"'],
  [/\bby\s+and\s+by\b/gi, '"periodically"'],
  [/\bfor\s+good\b/gi, '"permanently"'],
  [/\ball\s+the\s+same\b/gi, '"anyway"'],
  [/\bwhoever\b/gi, "the noun"],
  [/\bsay\s+\\?[`"]bascule\b/gi, '"run"'],
  [/\btakeovers?\b(?![`-])/g, '"failover"'],
];
/** Old node names. Only tests may use them, because the data of the releases contains them. */
const OLD_NODE_NAMES = [/\b(serveur-[ab]|temoin)\b/g, "node1, node2 or witness"] as const;

/** Seven hexadecimal digits that are neither a number, a word nor a part of a path. */
const COMMIT = /(?<![\w/#-])(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7}(?![\w.…-]*[\w…])/g;

/** Blanks out everything in a source file except its comments and its strings of several words. */
function proseOf(source: string): string {
  const parts = /\/\*[^]*?\*\/|\/\/.*|"(?:[^"\\\n]|\\.)*"|`(?:[^`\\]|\\.)*`|[^\n]/g;
  return source.replace(parts, (part) => {
    const isProse = /^["`][^]/.test(part) && part.includes(" ") ||
      /^\/[/*]/.test(part);
    return isProse ? part : part.replace(/[^\n]/g, " ");
  });
}

/** Whether a file contains English text. This check and its test must quote the idioms. */
export function isChecked(path: string): boolean {
  return /^(((src\/)?README|CHANGELOG|CONTRIBUTING|SECURITY)\.md|main\.ts|(docs|config)\/.*|(src|tests|tools)\/.*\.ts)$/
    .test(path) &&
    !/^docs\/fr\.md$|\/idioms(_test)?\.ts$/.test(path);
}

/** The idioms in a file, each with its place and its replacement. */
export function idiomsIn(path: string, text: string): { where: string; what: string }[] {
  const isSource = path.endsWith(".ts");
  const prose = isSource ? proseOf(text) : text;
  const rules = [...IDIOMS];
  if (!path.startsWith("tests/")) rules.push(OLD_NODE_NAMES);
  if (!isSource) rules.push([COMMIT, "a version number"]);
  return rules.flatMap(([idiom, replacement]) =>
    [...prose.matchAll(idiom)].map(({ 0: found, index }) => ({
      where: `${path}:${prose.slice(0, index).split("\n").length}`,
      what: `replace "${found.replace(/\s+/g, " ")}" with ${replacement}`,
    }))
  );
}
