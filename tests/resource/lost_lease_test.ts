import assert from "node:assert/strict";
import { resource, Script, VOLUME } from "./script.ts";

const WEB = resource("process", "web", { restarts: 0 });

Deno.test("a resource killed for lack of a lease restarts when the lease returns, without counting a failure", () => {
  // Breaks when a pause of the agent bans its node, or a resource is stopped on a frozen volume.
  const script = new Script(VOLUME, WEB).up();
  script.event({ type: "suspend" });
  assert.equal(script.event({ type: "lost", resources: [1] }), "");
  assert.equal(script.died("web"), "");
  assert.equal(script.pass(60_000), "");
  assert.equal(script.event({ type: "resume" }), "web:stop");
  assert.equal(script.ends("web:stop"), "web:start");
  script.ends("web:start");
  assert.equal(script.states(), "running running");
});
