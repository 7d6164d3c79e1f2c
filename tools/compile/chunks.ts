/**
 * Converts the bundler's ES modules to scripts that the executable evaluates on demand.
 *
 * Deno parses every module for its imports before V8 parses it again, and does so in each Worker. A
 * script is parsed only once. The bundler writes imports and exports in a few fixed forms, which are
 * replaced here. Any other module syntax remains and is rejected at build time.
 *
 * An import becomes a copy instead of a live binding, so an exported variable must not be reassigned.
 *
 * @module
 */
import { Script } from "node:vm";

const NAMED_IMPORT = /^import (\{[^}]*\}) from ("[^"]+");$/gm;
const DEFAULT_IMPORT = /^import ([\w$]+) from ("[^"]+");$/gm;
const BARE_IMPORT = /^import ("[^"]+");$/gm;
const DYNAMIC_IMPORT = /\bimport\(("\.\/[^"]+\.js"|"node:\w+")\)/g;
const EXPORTS = /^export (\{[^}]*\});$/m;

/**
 * Returns an expression for an asynchronous function, which receives the loader and resolves to the
 * module's exports.
 *
 * @throws {SyntaxError} if the module has other module syntax, such as `import.meta`
 */
export function scriptOf(name: string, module: string): string {
  const imports: string[] = [];
  const hoist = (statement: string) => (imports.push(statement), "");
  const body = module
    .replace(BARE_IMPORT, (_, from) => hoist(`await $load(${from});`))
    .replace(
      NAMED_IMPORT,
      (_, names, from) => hoist(`const ${names.replaceAll(" as ", ": ")} = await $load(${from});`),
    )
    .replace(
      DEFAULT_IMPORT,
      (_, name, from) => hoist(`const ${name} = (await $load(${from})).default;`),
    )
    .replace(DYNAMIC_IMPORT, (_, from) => `$load(${from})`)
    .replace(EXPORTS, (_, names) => `return ${names.replace(/(\S+) as ([\w$]+)/g, "$2: $1")};`);
  // V8 parses a parenthesized function once, but an arrow function again when it is called.
  const script = `(async function ($load) {"use strict";${imports.join("\n")}${body}\n})\n` +
    `//# sourceURL=bascule/${name}`;
  new Script(script);
  return script;
}

/**
 * Returns the module that loads the chunk `entry`, and other chunks when they are imported. `read` is
 * an expression for a function that returns the script of a chunk, given its specifier.
 */
export function loaderOf(entry: string, read: string): string {
  return `const read = ${read};
const loaded = new Map();
async function evaluate(name) {
  return name.startsWith("node:") ? import(name) : (0, eval)(read(name))(load);
}
function load(name) {
  if (!loaded.has(name)) loaded.set(name, evaluate(name));
  return loaded.get(name);
}
await load(${JSON.stringify(entry)});
`;
}
