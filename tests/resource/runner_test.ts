import assert from "node:assert/strict";
import fc from "../property.ts";
import { Runner } from "../../src/resource/runner/runner.ts";
import type { RunnerEvent } from "../../src/resource/runner/runner_types.ts";

import { FORCE, IP, resource, Script, START, STOP, table, VOLUME, WEB } from "./script.ts";

Deno.test("resources start in order and stop in reverse order", () => {
  const s = new Script(VOLUME, WEB, IP);
  table(
    [() => s.event(START), "volume:start"],
    [() => s.states(), "starting stopped stopped"],
    [() => s.ends("volume:start"), "web:start"],
    [() => s.ends("web:start"), "ip:start"],
    [() => s.ends("ip:start"), "started"],
    [() => s.states(), "running running running"],
    [() => s.event(STOP), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.ends("web:stop"), "volume:stop"],
    [() => s.states(), "stopping stopped stopped"],
    [() => s.ends("volume:stop"), "stopped"],
    [() => s.states(), "stopped stopped stopped"],
  );
});

Deno.test("a group without resources starts and stops immediately, and confirms every stop request", () => {
  const s = new Script();
  table(
    [() => s.event(STOP), "stopped"],
    [() => s.event(START), "started"],
    [() => s.event(START), "started"],
    [() => s.event(STOP), "stopped"],
    [() => s.event(FORCE), "stopped"],
  );
});

Deno.test("a failed start is reported, and the stop includes the resource that failed", () => {
  const s = new Script(VOLUME, WEB, IP);
  table(
    [() => s.event(START), "volume:start"],
    [() => s.ends("volume:start"), "web:start"],
    [() => s.ends("web:start", "no such file"), "startFailed"],
    [() => s.states(), "running failed stopped"],
    [() => s.pass(60_000), ""],
    [() => s.event(STOP), "web:stop"],
    [() => s.ends("web:stop"), "volume:stop"],
    [() => s.ends("volume:stop"), "stopped"],
  );
});

Deno.test("a hung start is aborted at its deadline, and abandoned after a grace period", () => {
  const s = new Script(WEB);
  table(
    [() => s.event(START), "web:start"],
    [() => s.pass(999), ""],
    [() => s.pass(1), "abort(web:start)"],
    [() => s.pass(4999), ""],
    [() => s.pass(1), "startFailed"],
    [() => s.ends("web:start"), ""],
    [() => s.states(), "failed"],
  );
});

Deno.test("a stall postpones the deadline of a start, but not the end of an aborted one", () => {
  const s = new Script(WEB);
  const stall = { type: "stalled", operation: 1, milliseconds: 300 } as const;
  table(
    [() => s.event(START), "web:start"],
    [() => s.event(stall), ""],
    [() => s.pass(1299), ""],
    [() => s.pass(1), "abort(web:start)"],
    [() => s.event(stall), ""],
    [() => s.pass(5000), "startFailed"],
  );
});

Deno.test("a start that succeeds after its deadline counts as failed", () => {
  const s = new Script(WEB);
  table(
    [() => s.event(START), "web:start"],
    [() => s.pass(1000), "abort(web:start)"],
    [() => s.ends("web:start"), "startFailed"],
    [() => s.event(STOP), "web:stop"],
  );
});

Deno.test("a hung stop escalates to a forced stop, and earlier resources are stopped afterwards", () => {
  const s = new Script(VOLUME, WEB).up();
  table(
    [() => s.event(STOP), "web:stop"],
    [() => s.pass(500), "abort(web:stop)"],
    [() => s.ends("web:stop", "told to end"), "web:forcedStop"],
    [() => s.ends("web:forcedStop"), "volume:stop"],
    [() => s.ends("volume:stop"), "stopped"],
  );
});

Deno.test("a group's stop is clean only if every resource reports a clean stop", () => {
  const s = new Script(VOLUME, IP).up();
  table(
    [() => s.event(STOP), "ip:stop"],
    [() => s.ends("ip:stop", "no such device"), "ip:forcedStop"],
    [() => s.ends("ip:forcedStop"), "volume:stop"],
    [() => s.ends("volume:stop", "a client holds it"), "volume:forcedStop"],
    [() => s.ends("volume:forcedStop", undefined, true), "stopped-unclean"],
    [() => s.event(START), "volume:start"],
    [() => s.ends("volume:start"), "ip:start"],
    [() => s.ends("ip:start"), "started"],
    [() => s.event(STOP), "ip:stop"],
    [() => s.ends("ip:stop"), "volume:stop"],
    [() => s.ends("volume:stop", undefined, true), "stopped-unclean"],
  );
});

Deno.test("a resource that survives a forced stop is unclean, and is stopped again before the next start", () => {
  const s = new Script(VOLUME, WEB).up();
  table(
    [() => s.event(STOP), "web:stop"],
    [() => s.ends("web:stop", "x"), "web:forcedStop"],
    [() => s.pass(500), "abort(web:forcedStop)"],
    [() => s.pass(5000), "volume:stop"],
    [() => s.ends("volume:stop"), "stopped-unclean"],
    [() => s.states(), "stopped unclean"],
    [() => s.event(START), "web:stop"],
    [() => s.ends("web:stop"), "volume:start"],
    [() => s.ends("volume:start"), "web:start"],
    [() => s.ends("web:start"), "started"],
  );
});

Deno.test("a start fails if an unclean resource still cannot be stopped", () => {
  const s = new Script(WEB).up();
  table(
    [() => s.event(STOP), "web:stop"],
    [() => s.ends("web:stop", "x"), "web:forcedStop"],
    [() => s.ends("web:forcedStop", "x"), "stopped-unclean"],
    [() => s.event(START), "web:stop"],
    [() => s.ends("web:stop", "x"), "web:forcedStop"],
    [() => s.ends("web:forcedStop", "x"), "startFailed"],
    [() => s.event(STOP), "web:stop"],
  );
});

Deno.test("a stop during a start aborts the start and stops the running resources", () => {
  const s = new Script(VOLUME, WEB, IP);
  table(
    [() => s.event(START), "volume:start"],
    [() => s.ends("volume:start"), "web:start"],
    [() => s.event(STOP), "abort(web:start)"],
    [() => s.ends("web:start", "ended"), "web:stop"],
    [() => s.ends("web:stop"), "volume:stop"],
    [() => s.ends("volume:stop"), "stopped"],
  );
});

Deno.test("a forced stop overrides a clean stop that is in progress", () => {
  const s = new Script(VOLUME, WEB, IP).up();
  table(
    [() => s.event(STOP), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.event(FORCE), "abort(web:stop)"],
    [() => s.event(FORCE), ""],
    [() => s.ends("web:stop", "ended"), "web:forcedStop"],
    [() => s.ends("web:forcedStop"), "volume:forcedStop"],
    [() => s.ends("volume:forcedStop", undefined, true), "stopped-unclean"],
  );
  const t = new Script(VOLUME, WEB).up();
  table(
    [() => t.event(FORCE), "web:forcedStop"],
    [() => t.event(STOP), ""],
    [() => t.ends("web:forcedStop"), "volume:forcedStop"],
  );
});

Deno.test("a start during a stop waits until the stop has finished", () => {
  const s = new Script(WEB).up();
  table(
    [() => s.event(STOP), "web:stop"],
    [() => s.event(START), ""],
    [() => s.ends("web:stop"), "stopped web:start"],
    [() => s.ends("web:start"), "started"],
    [() => s.event(STOP), "web:stop"],
    [() => s.event(START), ""],
    [() => s.event(STOP), ""],
    [() => s.ends("web:stop"), "stopped"],
  );
});

Deno.test("a dead resource is restarted with its dependents, with backoff, up to the restart limit", () => {
  const s = new Script(VOLUME, WEB, IP).up();
  table(
    [() => s.died("web"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.ends("web:stop"), "web:start"],
    [() => s.ends("web:start"), "ip:start"],
    [() => s.ends("ip:start"), ""],
    [() => s.died("web"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.ends("web:stop"), ""],
    [() => s.pass(999), ""],
    [() => s.pass(1), "web:start"],
    [() => s.ends("web:start", "port in use"), "failed"],
    [() => s.died("web"), ""],
    [() => s.pass(100_000), ""],
    [() => s.event(STOP), "web:stop"],
    [() => s.ends("web:stop"), "volume:stop"],
  );
});

Deno.test("restarts age out of their window", () => {
  const s = new Script(WEB).up();
  for (let round = 0; round < 5; round++) {
    assert.equal(s.died("web"), "web:stop");
    assert.equal(s.ends("web:stop"), "web:start");
    assert.equal(s.ends("web:start"), "");
    s.pass(60_001);
  }
});

Deno.test("with restarts = 0, the first failure of a resource fails the group", () => {
  const s = new Script(resource("process", "web", { restarts: 0 })).up();
  assert.equal(s.died("web"), "failed");
});

Deno.test("the group fails if a resource cannot be stopped for its restart", () => {
  const s = new Script(WEB).up();
  table(
    [() => s.died("web"), "web:stop"],
    [() => s.ends("web:stop", "x"), "web:forcedStop"],
    [() => s.ends("web:forcedStop", "x"), "failed"],
  );
});

Deno.test("a resource that dies while later ones are starting is restarted first", () => {
  const s = new Script(WEB, IP);
  table(
    [() => s.event(START), "web:start"],
    [() => s.ends("web:start"), "ip:start"],
    [() => s.died("web"), "abort(ip:start)"],
    [() => s.ends("ip:start", "ended"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.ends("web:stop"), "web:start"],
    [() => s.ends("web:start"), "ip:start"],
    [() => s.ends("ip:start"), "started"],
  );
});

Deno.test("health checks run at their interval, one at a time, once the whole group is up", () => {
  const web = resource("process", "web", { monitorInterval: 1000 });
  const s = new Script(web, IP);
  table(
    [() => s.event(START), "web:start"],
    [() => s.ends("web:start"), "ip:start"],
    [() => s.pass(900), ""],
    [() => s.ends("ip:start"), "started"],
    [() => s.pass(100), "web:monitor"],
    [() => s.ends("web:monitor"), ""],
    [() => s.pass(999), ""],
    [() => s.pass(1), "web:monitor"],
    [() => s.pass(300), "abort(web:monitor)"],
    [() => s.ends("web:monitor", "ended"), "ip:stop"],
  );
});

Deno.test("a failed health check causes a restart, unless a stop has aborted it", () => {
  const web = resource("process", "web", { monitorInterval: 1000 });
  const s = new Script(web).up();
  table(
    [() => s.pass(1000), "web:monitor"],
    [() => s.ends("web:monitor", "exit code 1"), "web:stop"],
    [() => s.ends("web:stop"), "web:start"],
    [() => s.ends("web:start"), ""],
    [() => s.pass(1000), "web:monitor"],
    [() => s.event(STOP), "abort(web:monitor) web:stop"],
    [() => s.ends("web:monitor", "ended"), ""],
    [() => s.ends("web:stop"), "stopped"],
  );
});

Deno.test("a frozen group removes its addresses at once, keeps its other resources, and runs no health checks", () => {
  const web = resource("process", "web", { monitorInterval: 1000 });
  const s = new Script(VOLUME, web, IP).up();
  table(
    [() => s.pass(1000), "web:monitor"],
    [() => s.event({ type: "suspend" }), "suspend(ip) abort(web:monitor)"],
    [() => s.states(), "running running suspended"],
    [() => s.pass(100_000), ""],
    [() => s.event({ type: "resume" }), "resume(ip)"],
    [() => s.event({ type: "resume" }), ""],
    [() => s.states(), "running running running"],
    [() => s.pass(999), ""],
    [() => s.pass(1), "web:monitor"],
  );
});

Deno.test("a group that is frozen during its start starts nothing more until the lease returns", () => {
  const s = new Script(VOLUME, IP, WEB);
  table(
    [() => s.event(START), "volume:start"],
    [() => s.ends("volume:start"), "ip:start"],
    [() => s.event({ type: "suspend" }), "suspend(ip)"],
    [() => s.ends("ip:start"), "suspend(ip)"],
    [() => s.pass(10_000), ""],
    [() => s.event({ type: "resume" }), "resume(ip) web:start"],
    [() => s.ends("web:start"), "started"],
  );
});

Deno.test("a resource that dies while frozen restarts afterwards, and a frozen group can be stopped", () => {
  const s = new Script(WEB, IP).up();
  table(
    [() => s.event({ type: "suspend" }), "suspend(ip)"],
    [() => s.died("web"), ""],
    [() => s.pass(10_000), ""],
    [() => s.event({ type: "resume" }), "resume(ip) ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.event({ type: "suspend" }), ""],
    [() => s.ends("web:stop"), ""],
    [() => s.event(STOP), "stopped"],
    [() => s.event(START), "web:start"],
  );
});

Deno.test("under random events, operations stay ordered and never overlap, and stops are answered", () => {
  const act = fc.oneof(
    fc.constantFrom<RunnerEvent>(START, STOP, FORCE, { type: "suspend" }, { type: "resume" }),
    fc.boolean().map((on) => ({ type: "hold", on }) as const),
    fc.record({
      type: fc.constant("died" as const),
      resource: fc.nat(2),
      reason: fc.constant("x"),
    }),
    fc.record({ type: fc.constant("wait" as const), time: fc.nat(7000) }),
    fc.record({ type: fc.constant("end" as const), ok: fc.boolean(), which: fc.nat(3) }),
  );
  const all = [VOLUME, resource("process", "web", { monitorInterval: 700 }), IP];
  fc.assert(
    fc.property(fc.array(act, { maxLength: 80 }), (acts) => {
      const runner = new Runner(all);
      const open = new Map<number, { resource: number; action: string }>();
      const up = [false, false, false];
      let now = 1;
      let stops = 0;
      let stopped = 0;
      const feed = (event: RunnerEvent) => {
        if (event.type === "stop") stops++;
        for (const effect of runner.step(now, event)) {
          if (effect.type === "stopped") stopped++;
          if (effect.type !== "run") continue;
          const { resource, action, operation } = effect;
          if (action === "start") {
            assert.ok(
              up.slice(0, resource).every((is) => is),
              "started before an earlier resource",
            );
            up[resource] = true;
          } else if (action !== "monitor") {
            assert.ok(
              runner.states().slice(resource + 1).every((state) =>
                state === "stopped" || state === "unclean"
              ),
              "stopped before a later resource",
            );
          }
          open.set(operation, { resource, action });
        }
        const sequence = runner.states().filter((state) =>
          /ing$/.test(state) && state !== "running"
        );
        assert.ok(sequence.length <= 1, "two starts or stops overlap");
        runner.states().forEach((state, index) => up[index] = state !== "stopped");
        assert.ok(runner.wakeAt() > now, "it would wake in the past");
      };
      for (const event of acts) {
        if (event.type === "wait") {
          now += event.time;
          feed({ type: "tick" });
        } else if (event.type === "end") {
          const operation = [...open.keys()][event.which % Math.max(1, open.size)];
          if (operation === undefined) continue;
          open.delete(operation);
          feed({ type: "finished", operation, ...(!event.ok && { failure: "x" }) });
        } else {
          feed(event);
        }
      }
      feed(STOP);
      for (let turn = 0; turn < 50 && runner.wakeAt() < Infinity; turn++) {
        now = runner.wakeAt();
        feed({ type: "tick" });
      }
      assert.ok(runner.states().every((state) => state === "stopped" || state === "unclean"));
      assert.ok(stopped >= 1 && stopped <= stops);
    }),
    { numRuns: 2000 },
  );
});
