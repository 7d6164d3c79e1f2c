/**
 * `deno task doc` checks that no text contains an idiom of `idioms.ts`, that every source file
 * begins with a comment, and that a symbol has a docstring if another top-level folder imports it.
 *
 * Other comments are optional, because a comment that a rule demands often only repeats the
 * declaration. For the same reason, this check reads `deno doc --json` and does not use `--lint`.
 *
 * @module
 */
import { idiomsIn, isChecked } from "./idioms.ts";
import { layerOf } from "./layers.ts";
import { filesUnder, type Import, importsOf, textOf } from "./source_tree.ts";

/** A place that lacks documentation. */
export interface Gap {
  /** Path from the root of the repository, with the line, counted from 1, where there is one. */
  readonly where: string;
  /** A description of the missing documentation. */
  readonly what: string;
}

interface Location {
  readonly filename: string;
  readonly line: number;
}

interface Declaration {
  readonly kind: string;
  readonly declarationKind: string;
  readonly jsDoc?: { readonly doc?: string; readonly tags?: readonly unknown[] };
  readonly location: Location;
}

/** The part of `deno doc --json`, version 2, that this check reads. */
export interface DocOutput {
  readonly version: number;
  readonly nodes: Readonly<
    Record<string, {
      readonly symbols?: readonly {
        readonly name: string;
        readonly declarations: readonly Declaration[];
      }[];
    }>
  >;
}

/** Returns a function that tells whether another top-level folder imports a symbol of a file. */
export function sharedSymbols(imports: readonly Import[]): (path: string, name: string) => boolean {
  const shared = new Set(
    imports.filter(({ from, to }) => layerOf(from) !== layerOf(to))
      .flatMap(({ to, names = [] }) => names.map((name) => `${to} ${name}`)),
  );
  // A folder's mod.ts exports the symbols of its other files.
  return (path, name) =>
    shared.has(`${path} ${name}`) || shared.has(`src/${layerOf(path)}/mod.ts ${name}`);
}

/**
 * Finds missing documentation in the output of `deno doc --json`.
 * @param rootUrl the URL of the repository's root, ending in a slash
 */
export function findGaps(
  output: DocOutput,
  rootUrl: string,
  isShared: (path: string, name: string) => boolean,
): Gap[] {
  if (output.version !== 2) {
    throw new Error(`deno doc printed version ${output.version}, doc_lint.ts reads version 2`);
  }
  const gaps: Gap[] = [];
  for (const module of Object.values(output.nodes)) {
    for (const symbol of module.symbols ?? []) {
      const exported = symbol.declarations.filter((d) =>
        d.declarationKind === "export" && d.kind !== "reference"
      );
      const first = exported[0];
      if (first === undefined) continue;
      const path = decodeURI(first.location.filename.replace(rootUrl, ""));
      if (!isShared(path, symbol.name)) continue;
      // Overloads and merged declarations are one symbol: one comment is enough.
      if (!exported.some((d) => d.jsDoc?.doc !== undefined || d.jsDoc?.tags !== undefined)) {
        gaps.push({
          where: `${path}:${first.location.line + 1}`,
          what: `exported ${first.kind} ${symbol.name} has no docstring`,
        });
      }
    }
  }
  return gaps.sort((a, b) => a.where < b.where ? -1 : a.where > b.where ? 1 : 0);
}

/** Checks the whole repository; returns the exit code. */
function main(): number {
  const rootUrl = new URL("../", import.meta.url);
  const root = rootUrl.pathname.replace(/\/$/, "");
  const sources = filesUnder().filter((path) => /^(src|tools)\/.*\.ts$/.test(path));
  const files = sources.filter((path) => path.startsWith("src/"));
  const result = new Deno.Command(Deno.execPath(), {
    args: ["doc", "--json", "--quiet", ...files],
    cwd: root,
    stdin: "null",
  }).outputSync();
  const say = (text: string) => Deno.stderr.writeSync(new TextEncoder().encode(`${text}\n`));
  if (!result.success) {
    say(new TextDecoder().decode(result.stderr).trim());
    say("doc lint: deno doc could not read the sources; the first line above says why");
    return 1;
  }
  const output: DocOutput = JSON.parse(new TextDecoder().decode(result.stdout));
  const gaps = [
    ...findGaps(output, rootUrl.href, sharedSymbols(files.flatMap(importsOf))),
    ...sources.filter((path) => !/^(.*\n)?\/\*\*/.test(textOf(path))).map((where) => ({
      where,
      what: "the file does not begin with a comment",
    })),
    ...filesUnder().filter(isChecked).flatMap((path) => idiomsIn(path, textOf(path))),
  ];
  for (const gap of gaps) say(`${gap.where}: ${gap.what}`);
  if (gaps.length > 0) {
    say(`doc lint: ${gaps.length} problems; see the lines above`);
    return 1;
  }
  return 0;
}

if (import.meta.main) Deno.exitCode = main();
