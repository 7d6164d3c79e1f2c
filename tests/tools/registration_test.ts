import assert from "node:assert/strict";
import { filesUnder, textOf } from "../../tools/source_tree.ts";
import { select } from "../../tools/test/plan.ts";
import { registeredTests } from "./registered.ts";

const FILES = filesUnder("tests");

// Breaks when a test exists only in the full set, so that no summary counts it.
Deno.test("the same tests are registered with and without BASCULE_FULL", async () => {
  // A name may contain the number of rounds, and a harness may append the system.
  const namesWith = async (isFull: boolean) =>
    (await registeredTests(select(FILES, "long"), isFull))
      .map(({ name }) => name.replace(/^not run here \(.*?\): |\[long\] |\d+| \([^()]*\)$/g, ""));
  assert.deepEqual(await namesWith(false), await namesWith(true));
  const reads = (file: string) => /env\.\w+\("BASCULE_FULL/.test(textOf(file));
  assert.deepEqual(FILES.filter((file) => file.endsWith(".ts") && reads(file)), ["tests/size.ts"]);
});
