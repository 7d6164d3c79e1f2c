import assert from "node:assert/strict";
import { bascule } from "./program.ts";

Deno.test("explain --rule describes an event rule without a running agent", async () => {
  assert.deepEqual(await bascule("explain", "--rule", "peer-back"), [
    0,
    "peer-back: The node was silent for `warntime` and is responding again.\n  No action is needed\n",
    "",
  ]);
  const [, told] = await bascule("explain", "--rule", "peer-dead", "--json");
  assert.deepEqual(Object.keys(JSON.parse(told)), ["rule", "urgency", "means", "mend"]);
  const [code, , error] = await bascule("explain", "--rule", "peer-daed");
  assert.equal(code, 2);
  assert.match(error, /the event log has no rule named peer-daed; did you mean "peer-dead"\?/);
});
