/** The options of the demo. */
import assert from "node:assert/strict";
import { AGENT_LINE, checkSummary, demo } from "./run.ts";

Deno.test("the demo loses nothing on loopback, and --verbose shows the agents' logs", async () => {
  const result = await demo("--loopback", "--verbose");
  checkSummary(result);
  assert.match(result.output, /Skipped: the virtual IP address/);
  assert.match(result.output, AGENT_LINE);
});
