/** Compiles probe.ts. */
import { compile } from "../../tools/compile/compile.ts";
import { ROOT } from "../../tools/source_tree.ts";

/** Writes the executable to a directory, and returns its path. */
export async function compileProbe(directory: string): Promise<string> {
  const [entry, output] = [`${import.meta.dirname}/probe.ts`, `${directory}/probe`];
  await compile({ root: ROOT, entry, output, say() {} });
  return output;
}
