/** The runner of a group whose cluster file system cannot grant locks. */
import assert from "node:assert/strict";
import { shownCaveat } from "../../src/resource/caveat.ts";

Deno.test("blocked locks are also shown for a resource that is not running", () => {
  const caveat = { blocked: "b is unreachable", doubt: "no answer" };
  assert.deepEqual(shownCaveat(caveat, true), caveat);
  assert.deepEqual(shownCaveat(caveat, false), { blocked: "b is unreachable" });
  assert.equal(shownCaveat({ doubt: "no answer" }, false), undefined);
});
