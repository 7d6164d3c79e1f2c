/**
 * Bundles the program into one JavaScript file that contains every module and npm package that it
 * uses.
 *
 * @module
 */
import { Script } from "node:vm";

/**
 * What the bundle does before the program's own first line: gives the environment, which the launcher
 * set up for deno, back the state in which the user started the program, so that nothing the agent
 * starts ever sees the difference. The kernel still shows the original. Workers run the same bundle
 * and leave the environment alone: it is the process's.
 */
function prelude(variables: readonly string[]): string {
  return `if (typeof WorkerGlobalScope === "undefined") {
  const before = Deno.readTextFileSync("/proc/self/environ").split("\\0");
  for (const name of ${JSON.stringify(variables)}) {
    const given = before.find((variable) => variable.startsWith(name + "="));
    if (given === undefined) Deno.env.delete(name);
    else Deno.env.set(name, given.slice(name.length + 1));
  }
}
`;
}

/** An import that the bundler leaves to the runtime. */
const BUILT_IN = /^import [^;"]*"node:[^"]+";$/gm;

/**
 * The same program as a module of a few imports and one string. Deno parses each module for its
 * imports before V8 sees it, in each Worker anew: for the whole program that is half of a start, and
 * so of the pause in a restart.
 *
 * @throws {SyntaxError} when the program has what only a module may have, such as `import.meta`
 */
function unparsed(module: string): string {
  const body = `(async () => {${module.replace(BUILT_IN, "")}})()\n//# sourceURL=bascule.js`;
  new Script(body);
  return [...module.match(BUILT_IN) ?? [], `await eval(${JSON.stringify(body)});\n`].join("\n");
}

/**
 * Bundles `entry` and what it imports.
 *
 * @param root folder whose deno.json maps the imports
 * @param borrowed names of the environment variables to give back first
 * @returns the text of one ES module
 * @throws when deno cannot resolve or parse a module, with deno's own message
 */
export async function bundle(
  root: string,
  entry: string,
  borrowed: readonly string[],
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["bundle", "--quiet", "--platform", "deno", "--packages", "bundle", entry],
    cwd: root,
    stdin: "null",
    env: { NO_COLOR: "1" },
  }).output();
  if (!success) {
    throw new Error(`cannot bundle ${entry}: ${new TextDecoder().decode(stderr).trim()}`);
  }
  return prelude(borrowed) + unparsed(new TextDecoder().decode(stdout));
}
