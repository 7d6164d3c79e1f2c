/**
 * Bundles the program with every npm package that it uses. The bundle is split into chunks at the
 * program's dynamic imports, so that a command or a Worker parses only the code that it needs.
 *
 * @module
 */
import { basename } from "node:path";
import { commitOf } from "../../src/cli/inspect/commit.ts";
import { loaderOf, scriptOf } from "./chunks.ts";

/** The program as scripts. */
export interface Bundle {
  /** The specifier of the chunk that runs first. */
  readonly entry: string;
  /** The script of each chunk, by specifier. */
  readonly chunks: ReadonlyMap<string, string>;
  /** The commit of the sources, as `bascule version` shows it. */
  readonly commit: string;
}

/**
 * Bundles `entry` and its imports.
 *
 * @param root the folder whose deno.json maps the imports
 * @throws if Deno cannot resolve or parse a module, with Deno's own message
 */
export async function bundle(root: string, entry: string): Promise<Bundle> {
  const folder = await Deno.makeTempDir({ prefix: "bascule-bundle-" });
  try {
    const options = ["--quiet", "--platform", "deno", "--packages", "bundle", "--code-splitting"];
    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["bundle", ...options, "--outdir", folder, entry],
      cwd: root,
      stdin: "null",
      env: { NO_COLOR: "1" },
    }).output();
    if (!success) {
      throw new Error(`cannot bundle ${entry}: ${new TextDecoder().decode(stderr).trim()}`);
    }
    const chunks = new Map<string, string>();
    for (const name of Array.from(Deno.readDirSync(folder), ({ name }) => name).sort()) {
      const module = withLazySegmenter(await Deno.readTextFile(`${folder}/${name}`));
      chunks.set(`./${name}`, scriptOf(name, module));
    }
    return { entry: `./${basename(entry, ".ts")}.js`, chunks, commit: await commitOf(root) };
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/**
 * Optique creates an `Intl.Segmenter` when it is loaded, but needs it only to lay out help and errors.
 * Creating it takes almost as long as starting Deno, so it is deferred until the first use.
 */
function withLazySegmenter(module: string): string {
  return module.replace(
    /^var segmenter = (new Intl\.Segmenter\([^()]*\));$/m,
    "var segmenter = { segment: (text) => (segmenter = $1).segment(text) };",
  );
}

/** The statements that start the program. `read` is an expression, as for {@linkcode loaderOf}. */
export function startupOf({ entry, commit }: Bundle, read: string): string {
  return `globalThis.builtFrom = ${JSON.stringify(commit)};\n${loaderOf(entry, read)}`;
}
