/**
 * Reads the repository's files as text, for the tests that check its structure.
 *
 * @module
 */

/** The repository's root, without a slash at the end. */
export const ROOT: string = new URL("../", import.meta.url).pathname.replace(/\/$/, "");

/** Generated folders, which are skipped. */
const NOT_SOURCE = new Set([".git", "dist", "node_modules"]);

/** Paths, from the root, of every file under `folder`, sorted. */
export function filesUnder(folder = ""): string[] {
  const found: string[] = [];
  for (const entry of Deno.readDirSync(`${ROOT}/${folder}`)) {
    const path = folder === "" ? entry.name : `${folder}/${entry.name}`;
    if (entry.isDirectory && !NOT_SOURCE.has(entry.name)) found.push(...filesUnder(path));
    else if (entry.isFile && !path.endsWith(".tmp")) found.push(path);
  }
  return found.sort();
}

/** A file's text, by its path from the root. */
export function textOf(path: string): string {
  return Deno.readTextFileSync(`${ROOT}/${path}`);
}

/**
 * Replaces comments and the contents of strings and regular expressions in TypeScript source with
 * spaces. Expressions inside template strings are kept, and line numbers do not change.
 */
export function codeOf(source: string): string {
  const token =
    /\/\*[\s\S]*?\*\/|\/\/[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`|\$\{|[{}]|(?<=[=(,:;!&|?[{}\n]\s*|\breturn\s+)\/(?![*/])(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n[])+\/[a-z]*/g;
  const blank = (text: string) => text.replace(/[^\n]/g, " ");
  /** What each open brace belongs to: a template's expression, or plain code. */
  const braces: ("template" | "code")[] = [];
  let code = "";
  let at = 0;
  const skipTemplateText = () => {
    const end = /(?:\\[\s\S]|\$(?!\{)|[^`\\$])*(`|\$\{|$)/y;
    end.lastIndex = at;
    const match = end.exec(source);
    code += blank(match?.[0] ?? "");
    at = match === null ? source.length : end.lastIndex;
    if (match?.[1] === "${") braces.push("template");
  };
  while (at < source.length) {
    token.lastIndex = at;
    const match = token.exec(source);
    if (match === null) return code + source.slice(at);
    code += source.slice(at, match.index);
    at = token.lastIndex;
    const [text] = match;
    if (text === "`") skipTemplateText();
    else if (text === "{" || text === "${") {
      braces.push("code");
      code += text;
    } else if (text === "}") {
      code += text;
      if (braces.pop() === "template") skipTemplateText();
    } else code += blank(text);
  }
  return code;
}

/** An import or re-export of a file. */
export interface Import {
  /** The path of the importing file, relative to the root. */
  readonly from: string;
  /** The imported module. A relative specifier is resolved to a path from the repository's root. */
  readonly to: string;
  /** Whether only types are imported, so that the import does not exist at run time. */
  readonly typeOnly: boolean;
  /** The names in braces, as the imported file exports them. */
  readonly names?: readonly string[];
}

/** The static imports and re-exports of a TypeScript file. */
export function importsOf(path: string): Import[] {
  const statement =
    /^\s*(?:import|export)\s+(type\s+)?(?:[\w*$\s{},]+?\s+from\s+)?["']([^"'\n]+)["']/gm;
  return [...textOf(path).matchAll(statement)].map(([text, type, specifier = ""]) => ({
    from: path,
    to: specifier.startsWith(".")
      ? new URL(specifier, `file:///${path}`).pathname.slice(1)
      : specifier,
    typeOnly: type !== undefined,
    names: [...text.matchAll(/[{,]\s*(?:type\s+)?(\w+)/g)].map(([, name]) => name!),
  }));
}

/**
 * The length of a source text for the limits on functions and files. Lines with only a comment are
 * not counted. A line that packs several facts counts once for each, so that packing gains nothing.
 */
export function linesOfCode(source: string): number {
  const code = codeOf(source);
  return plainLines(source) + packedConditions(code) + packedAssignments(code);
}

/** Counts the lines of a source text, except those that contain only a comment. */
export function plainLines(source: string): number {
  const comments = /^[ \t]*(\/\/.*|\/\*(?:[^*]|\*(?!\/))*\*\/)\n/gm;
  return source.replace(comments, "").trimEnd().split("\n").length;
}

/** The operators `&&`, `||` and `?` beyond the first of each line. */
function packedConditions(code: string): number {
  const counts = code.split("\n").map((line) => line.match(/ (&&|\|\||\?)(?= |$)/g)?.length ?? 0);
  return counts.reduce((sum, count) => sum + Math.max(0, count - 1), 0);
}

/** The targets beyond the first of each paired assignment, such as `[a, b] = [1, 2]`. */
function packedAssignments(code: string): number {
  const targets = code.match(/\[[^\n=]*\](?= = \[)/g) ?? [];
  return targets.join("").match(/,/g)?.length ?? 0;
}
