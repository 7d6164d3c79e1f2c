/** Creates a mutated copy of the source tree in a temporary folder. */

import { applyPatch, type Mutation } from "./mutation.ts";

const ROOT = new URL("../../", import.meta.url).pathname;
/** The paths that are needed to run the simulator. */
const COPIED = ["src", "config", "tools/mutate", "main.ts", "deno.json", "deno.lock"];
/**
 * Disables the core's internal assertions, so that a mutation counts as detected only if it breaks
 * a guarantee.
 */
const WITHOUT_INVARIANTS = {
  file: "src/sim/machine/agent.ts",
  before: "brokenInvariant(this.state);",
  after: "null;",
};

/**
 * Creates a mutated copy of the source tree, calls `work` with its folder, and then removes the
 * copy.
 */
export async function withMutatedTree<Result>(
  mutation: Mutation,
  work: (folder: string) => Promise<Result>,
): Promise<Result> {
  const folder = await Deno.makeTempDir({ prefix: "bascule-mutated-" });
  try {
    const more = mutation.test === undefined ? [] : ["tests", "tools"];
    for (const path of [...COPIED, ...more]) copy(`${ROOT}${path}`, `${folder}/${path}`);
    for (const patch of [...mutation.patches, WITHOUT_INVARIANTS]) {
      const path = `${folder}/${patch.file}`;
      Deno.writeTextFileSync(path, applyPatch(Deno.readTextFileSync(path), patch));
    }
    return await work(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

function copy(from: string, to: string): void {
  if (!Deno.statSync(from).isDirectory) {
    Deno.copyFileSync(from, to);
    return;
  }
  Deno.mkdirSync(to, { recursive: true });
  for (const { name } of Deno.readDirSync(from)) copy(`${from}/${name}`, `${to}/${name}`);
}
