/** The demo is the first thing that a new user runs. It must work, and must not lose a write. */
import assert from "node:assert/strict";
import { AGENT_LINE, checkSummary, demo } from "./run.ts";

Deno.test("the demo loses nothing, in network namespaces if they are available", async (t) => {
  const result = await demo();
  checkSummary(result);
  assert.doesNotMatch(result.output, AGENT_LINE, "the agents' logs require --verbose");
  if (result.output.includes("The demo uses loopback")) {
    const name = "not run here (needs network namespaces): the virtual IP address moves";
    await t.step({ name, ignore: true, fn: () => {} });
  } else {
    assert.match(result.output, /running on node2, with the virtual IP address 10\.77\.0\.10/);
  }
});
