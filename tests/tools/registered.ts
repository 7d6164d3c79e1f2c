/** Lists the tests that files register, without running them. */
import assert from "node:assert/strict";
import { ROOT } from "../../tools/source_tree.ts";
import { ran } from "../shell.ts";

const PROGRAM = `const tests = [];
  let file;
  const record = (test) => tests.push({ file, name: test.name ?? test });
  Deno.test = Object.assign(record, { ignore: record });
  for (file of Deno.args) await import(Deno.cwd() + "/" + file);
  console.log(JSON.stringify(tests));`;

/** The tests of these files, in the full set or in any other. */
export async function registeredTests(
  files: readonly string[],
  isFull: boolean,
): Promise<{ file: string; name: string }[]> {
  const env = { BASCULE_FULL: isFull ? "1" : "0" };
  const command = [Deno.execPath(), "eval", PROGRAM, ...files];
  const [code, out, errors] = await ran(command, { cwd: ROOT, env });
  assert.equal(code, 0, errors);
  return JSON.parse(out);
}
