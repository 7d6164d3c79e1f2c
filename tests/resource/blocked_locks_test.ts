/** The runner of a group whose cluster file system cannot grant locks. */
import assert from "node:assert/strict";
import { shownCaveat } from "../../src/resource/caveat.ts";
import { resource, Script, START, STOP, table, VOLUME } from "./script.ts";

const WEB = resource("process", "web", { monitorInterval: 100 });
const BLOCKED = { type: "hold", on: true, isBlocked: true } as const;
const FREE = { type: "hold", on: false } as const;

Deno.test("blocked locks are also shown for a resource that is not running", () => {
  const caveat = { blocked: "b is unreachable", doubt: "no answer" };
  assert.deepEqual(shownCaveat(caveat, true), caveat);
  assert.deepEqual(shownCaveat(caveat, false), { blocked: "b is unreachable" });
  assert.equal(shownCaveat({ doubt: "no answer" }, false), undefined);
});

Deno.test("no health check counts while the locks are blocked", () => {
  const s = new Script(VOLUME, WEB).up();
  table(
    [() => s.pass(100), "web:monitor"],
    [() => s.event(BLOCKED), "abort(web:monitor)"],
    [() => s.ends("web:monitor", "no answer"), ""],
    [() => s.pass(60_000), ""],
    [() => s.event(FREE), "web:monitor"],
    [() => s.ends("web:monitor"), ""],
    [() => s.states(), "running running"],
  );
});

Deno.test("a restart that meets blocked locks continues when they are free", () => {
  // Breaks when a process that waits for a lock fails the group, whose stop then resets the node.
  const s = new Script(VOLUME, WEB).up();
  table(
    [() => s.died("web"), "web:stop"],
    [() => s.ends("web:stop", "it does not exit"), "web:forcedStop"],
    [() => s.event(BLOCKED), ""],
    [() => s.ends("web:forcedStop", "it survives SIGKILL"), ""],
    [() => s.pass(60_000), ""],
    [() => s.event(FREE), "web:stop"],
    [() => s.ends("web:stop"), "web:start"],
  );
});

Deno.test("a start that meets blocked locks is repeated when they are free", () => {
  const s = new Script(VOLUME, WEB);
  table(
    [() => s.event(START), "volume:start"],
    [() => s.ends("volume:start"), "web:start"],
    [() => s.event(BLOCKED), ""],
    [() => s.pass(60_000), "abort(web:start)"],
    [() => s.event(FREE), "web:stop"],
    [() => s.ends("web:stop"), "web:start"],
    [() => s.ends("web:start"), "started"],
  );
});

Deno.test("an orderly stop of the group waits until the locks are free", () => {
  // Breaks when an administrator's stop fails on blocked locks, which resets a healthy node.
  const s = new Script(VOLUME, WEB).up();
  table(
    [() => s.event(BLOCKED), ""],
    [() => s.event(STOP), ""],
    [() => s.pass(600_000), ""],
    [() => s.event(FREE), "web:stop"],
    [() => s.event(BLOCKED), ""],
    [() => s.ends("web:stop", "it does not exit"), ""],
    [() => s.event(FREE), "web:stop"],
    [() => s.ends("web:stop"), "volume:stop"],
    [() => s.ends("volume:stop"), "stopped"],
  );
});

Deno.test("blocked locks do not delay a forced stop", () => {
  const s = new Script(VOLUME, WEB).up();
  table(
    [() => s.event(BLOCKED), ""],
    [() => s.event(STOP), ""],
    [() => s.event({ type: "stop", forced: true }), "web:forcedStop"],
    [() => s.ends("web:forcedStop", "it survives SIGKILL"), "volume:forcedStop"],
  );
});
