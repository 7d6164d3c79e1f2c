import assert from "node:assert/strict";
import { resource, Script, VOLUME } from "./script.ts";

const WEB = resource("process", "web", { restarts: 0 });

Deno.test("what ended for want of a lease starts anew when that is back, and has not failed", () => {
  // Breaks when a pause of the agent bars its node, or something is stopped on a frozen volume.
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
