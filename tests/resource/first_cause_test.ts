import assert from "node:assert/strict";
import { Runner } from "../../src/resource/runner/runner.ts";
import { IP, resource, Script, WEB } from "./script.ts";

Deno.test("the first cause of an outage is shown until the whole group runs again", () => {
  const script = new Script(WEB, IP).up();
  script.died("web");
  script.ends("ip:stop");
  script.ends("web:stop");
  script.ends("web:start", "stale lock file");
  script.ends("web:stop");
  script.pass(1000);
  assert.deepEqual(script.status("web"), { state: "starting", failure: "exited with 1" });
  script.ends("web:start");
  assert.equal(script.status("web").failure, "exited with 1");
  script.ends("ip:start");
  assert.deepEqual(script.status("web"), { state: "running" });
});

Deno.test("a health check without an answer is shown until the next one succeeds", () => {
  const runner = new Runner([resource("systemd", "web", { monitorInterval: 1000 })]);
  const perform = (now: number, type: "start" | "tick", result = {}) => {
    const { operation } = runner.step(now, { type }).find((each) => each.type === "run")!;
    runner.step(now, { type: "finished", operation, ...result });
    return runner.status(0);
  };
  perform(0, "start");
  const caveat = { doubt: "no answer" };
  assert.deepEqual(perform(1000, "tick", { caveat }), { state: "running", ...caveat });
  assert.deepEqual(perform(2000, "tick"), { state: "running" });
});
