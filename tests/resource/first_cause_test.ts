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

Deno.test("a resource whose checks keep failing is in doubt before it reaches its fall", () => {
  // Breaks when the verdict is OK for as long as a generous `fall` tolerates a dead service.
  const script = new Script(resource("command", "web", { monitorInterval: 1000, fall: 9 })).up();
  const doubts = ["refused", "refused", undefined].map((failure) => {
    script.pass(1000);
    script.ends("web:monitor", failure);
    return script.status("web").doubt;
  });
  assert.deepEqual(doubts, [undefined, "health check failed (2 of 9): refused", undefined]);
});

Deno.test("a resource that is repaired in maintenance mode is no longer the cause", () => {
  // Breaks when the status blames a running service for the failure of another one.
  const script = new Script(resource("command", "db", { monitorInterval: 1000 }), WEB).up();
  script.event({ type: "hold", on: true });
  script.died("db");
  script.died("web");
  script.pass(1000);
  script.ends("db:monitor");
  assert.deepEqual(script.status("db"), { state: "running" });
  assert.equal(script.status("web").failure, "exited with 1");
});
