import assert from "node:assert/strict";
import { filesUnder, ROOT, textOf } from "../../tools/source_tree.ts";
import { select } from "../../tools/test/plan.ts";
import { ran } from "../shell.ts";

const FILES = filesUnder("tests");

// Breaks when a test exists only in the full set, so that no summary counts it.
Deno.test("the same tests are registered with and without BASCULE_FULL", async () => {
  const program = `const record = (test) => console.log(test.name ?? test);
    Deno.test = Object.assign(record, { ignore: record });
    for (const file of Deno.args) await import(Deno.cwd() + "/" + file);`;
  const namesWith = async (full: string) => {
    const command = [Deno.execPath(), "eval", program, ...select(FILES, "long")];
    const [code, out, errors] = await ran(command, { cwd: ROOT, env: { BASCULE_FULL: full } });
    assert.equal(code, 0, errors);
    // A name may contain the number of rounds, and a harness may append the system.
    return out.replace(/^not run here \(.*?\): |\[long\] |\d+| \([^()\n]*\)$/gm, "").split("\n");
  };
  assert.deepEqual(await namesWith("0"), await namesWith("1"));
  const reads = (file: string) => /env\.\w+\("BASCULE_FULL/.test(textOf(file));
  assert.deepEqual(FILES.filter((file) => file.endsWith(".ts") && reads(file)), ["tests/size.ts"]);
});
