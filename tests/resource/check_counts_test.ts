/** The keys `fall` and `rise` of a health check. */
import { IP, resource, Script, START, STOP, table } from "./script.ts";

function web(counts: { fall?: number; rise?: number }) {
  return resource("process", "web", { monitorInterval: 100, ...counts });
}

/** Runs the next health check, and returns what the runner does about its result. */
function check(s: Script, failure?: string): string {
  table([() => s.pass(100), "web:monitor"]);
  return s.ends("web:monitor", failure);
}

Deno.test("a resource fails after `fall` consecutive failed checks", () => {
  const s = new Script(web({ fall: 3 }), IP).up();
  table(
    [() => check(s, "no"), ""],
    [() => check(s, "no"), ""],
    [() => check(s), ""],
    [() => check(s, "no"), ""],
    [() => s.pass(400), "web:monitor abort(web:monitor)"],
    [() => s.ends("web:monitor"), ""],
    [() => s.states(), "running running"],
    [() => check(s, "no"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.ends("web:stop"), "web:start"],
    [() => s.ends("web:start"), "ip:start"],
    [() => s.ends("ip:start"), ""],
    [() => check(s, "no"), ""],
  );
});

Deno.test("an exit or a hard error does not wait for `fall`", () => {
  table([() => new Script(web({ fall: 3 })).up().died("web"), "web:stop"]);
  const s = new Script(web({ fall: 3 })).up();
  table(
    [() => s.pass(100), "web:monitor"],
    [() => s.event({ type: "finished", operation: 2, failure: "no", hard: true }), "failed"],
  );
});

Deno.test("later resources start after `rise` consecutive successful checks", () => {
  const s = new Script(web({ fall: 2, rise: 3 }), IP);
  table(
    [() => s.event(START), "web:start"],
    [() => s.ends("web:start"), ""],
    [() => check(s), ""],
    [() => check(s, "no"), ""],
    [() => check(s), ""],
    [() => check(s), ""],
    [() => s.states(), "starting stopped"],
    [() => check(s), "ip:start"],
    [() => s.ends("ip:start"), "started"],
    [() => check(s, "no"), ""],
  );
});

Deno.test("a resource whose checks alternate does not stay in the state starting", () => {
  const s = new Script({ ...web({ fall: 2, rise: 2 }), restarts: 0 });
  table(
    [() => s.event(START), "web:start"],
    [() => s.ends("web:start"), ""],
    [() => check(s, "no"), ""],
    [() => check(s), ""],
    [() => check(s, "no"), "startFailed"],
  );
});

Deno.test("the wait for `rise` survives a freeze and ends with a stop", () => {
  const s = new Script(web({ rise: 3 }));
  table(
    [() => s.event(START), "web:start"],
    [() => s.ends("web:start"), ""],
    [() => s.event({ type: "suspend" }), ""],
    [() => s.pass(1000), ""],
    [() => s.event({ type: "resume" }), ""],
    [() => check(s), ""],
    [() => s.event(STOP), "web:stop"],
    [() => s.ends("web:stop"), "stopped"],
  );
});

Deno.test("an adopted resource does not wait for `rise`", () => {
  const s = new Script(web({ rise: 3 }));
  s.event({ type: "adopt" });
  table([() => s.event(START), "web:start"], [() => s.ends("web:start"), "started"]);
});

Deno.test("in maintenance mode a failed resource recovers after `rise` checks", () => {
  const s = new Script(web({ rise: 2 }));
  table(
    [() => s.event(START), "web:start"],
    [() => s.ends("web:start"), ""],
    [() => check(s), "started"],
    [() => s.event({ type: "hold", on: true }), ""],
    [() => check(s, "no") + check(s) + check(s, "no") + check(s), ""],
    [() => s.states(), "failed"],
    [() => check(s), ""],
    [() => s.states(), "running"],
    [() => s.event({ type: "hold", on: false }), ""],
  );
});

Deno.test("a resource that was down at an agent restart is adopted after its manual repair", () => {
  // Breaks when it is never checked again, and so runs outside the guard until maintenance ends.
  const s = new Script(web({}));
  s.event({ type: "hold", on: true });
  s.event({ type: "adopt" });
  table(
    [() => s.event(START), "web:start"],
    [() => s.ends("web:start", "it is stopped"), "started"],
    [() => check(s, "it is stopped"), ""],
    [() => check(s), "web:start"],
    [() => s.ends("web:start") + check(s), ""],
    [() => s.states(), "running"],
    [() => s.event({ type: "hold", on: false }), ""],
  );
});
