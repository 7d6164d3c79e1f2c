/** Tests the warnings and the advice of `bascule volume repair`. */
import assert from "node:assert/strict";
import { adviceLine, warningLines } from "../../src/cli/volume/volume_repair.ts";

const LOST = { lost: [5], disputed: [], isUnlisted: false, absent: undefined };
const DISPUTED = { ...LOST, lost: [], disputed: [5, 1] };
const ZERO = { keep: undefined, zero: true };

Deno.test("--zero warns that an absent replica may have the lost blocks", () => {
  assert.deepEqual(warningLines(ZERO, LOST), []);
  assert.match(warningLines(ZERO, { ...LOST, absent: "b" })[0]!, /on b .* may still have/);
});

Deno.test("a choice that has no effect is explained", () => {
  // Breaks when the command refers to the health report, which recommends the same command.
  assert.match(adviceLine({ keep: "a", zero: false }, DISPUTED), /^a could not supply/);
  assert.match(adviceLine(ZERO, DISPUTED), /Use --keep/);
});
