/**
 * Prepares the last release as a contender of the benchmarks, and prints its path. The argument is
 * `executable` or `tree`. `tools/bench.sh` substitutes that path in `--against release`.
 *
 * @module
 */
import { cpSync } from "node:fs";
import { relative } from "node:path";
import { printLine } from "../../src/cli/base/output.ts";
import { extractRelease, LAST_RELEASE, releasedExecutable } from "../../tests/released/releases.ts";
import { ROOT } from "../source_tree.ts";

/** The archive has no benchmarks, so its data planes are started by those of this tree. */
async function releasedTree(): Promise<string> {
  const tree = `${ROOT}/dist/sources-${LAST_RELEASE}`;
  await Deno.mkdir(tree, { recursive: true });
  await extractRelease(tree);
  cpSync(import.meta.dirname!, `${tree}/tools/bench`, { recursive: true });
  return tree;
}

printLine(relative(".", await (Deno.args[0] === "tree" ? releasedTree() : releasedExecutable())));
