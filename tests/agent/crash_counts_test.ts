import assert from "node:assert/strict";
import { RestartCounts } from "../../src/agent/groups/restart_counts.ts";
import { CrashRecord } from "../../src/agent/state/crash_record.ts";
import type { LogEvent } from "../../src/protocol/messages.ts";
import { DEADTIME, makeConfig } from "../cluster/configs.ts";
import { constrained, places, settled } from "../cluster/constraint_world.ts";
import type { World } from "../cluster/world.ts";
import { execute, started } from "../cluster/operator.ts";

const DAY = 24 * 3600_000;
const RUN = { startedAt: 5, crashes: 2, withdrawnUntil: 0 };

Deno.test("an agent's crashes count until a cleanup, a reboot or the next day", () => {
  const directory = Deno.makeTempDirSync();
  let [boot, now] = ["first", 0];
  const start = () => {
    const record = new CrashRecord(directory, boot, () => now);
    record.begin(() => RUN);
    return record;
  };
  try {
    start().end();
    assert.deepEqual([start().status, start().status], [{}, { crashes: 1 }]);
    start().clear();
    assert.deepEqual([start().status, start().status], [{ crashes: 1 }, { crashes: 2 }]);
    now = DAY;
    assert.deepEqual(start().status, { crashes: 1 });
    boot = "second";
    assert.deepEqual(start().status, {});
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("the history of runs survives a cleanup, but no clean exit, reboot or damage", () => {
  const directory = Deno.makeTempDirSync();
  const start = (expected: typeof RUN | null, boot = "first") => {
    const record = new CrashRecord(directory, boot, () => 0);
    record.begin((crashed) => {
      assert.deepEqual(crashed, expected);
      return RUN;
    });
    return record;
  };
  try {
    start(null).clear();
    start(RUN).end();
    start(null);
    start(null, "second");
    for (const damaged of [{}, { times: [], run: {} }, { times: "", run: RUN }]) {
      const text = JSON.stringify({ boot: "first", ...damaged });
      Deno.writeTextFileSync(`${directory}/crashes.json`, text);
      start(null);
    }
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a resource's restarts are recent until a cleanup or the next day", () => {
  const counts = new RestartCounts();
  const seen = (now: number) => {
    const status = counts.describe("web", { id: "s", kind: "process", state: "running" }, now);
    return [status.restarts, status.recentRestarts];
  };
  for (const now of [0, 1, 2]) {
    const known = { resource: "s" };
    counts.count({ level: "warning", rule: "restart", group: "web", text: "", known }, now);
  }
  counts.clear("we");
  assert.deepEqual([seen(3), seen(DAY)], [[3, 3], [3, 2]]);
  counts.clear("web");
  assert.deepEqual(seen(3), [3, 0]);
});

Deno.test("the restart of a service that was stopped in maintenance mode is no crash", () => {
  // Breaks when the third maintenance of a day raises an alarm that lasts for 24 hours.
  const crashesAfter = (...rules: LogEvent["rule"][]) => {
    const counts = new RestartCounts();
    for (const rule of rules) {
      counts.count({ level: "info", rule, group: "web", text: "", known: { resource: "s" } }, 0);
    }
    return counts.describe("web", { id: "s", kind: "process", state: "running" }, 0).recentRestarts;
  };
  assert.equal(crashesAfter("failed-held", "restart"), 0);
  for (const end of ["restart", "resource-back", "resource-start"] as const) {
    assert.equal(crashesAfter("failed-held", end, "restart"), 1);
  }
});

Deno.test("the ban after an interrupted start lasts only while another node can serve", () => {
  // Breaks when the group fails back into the next crash, or one crash keeps it off its last node.
  const past = { group: "web", reason: "crash", failures: 1, cleanups: 0, isTentative: true };
  for (const volume of [true, false]) {
    for (const end of ["cleanup", "loss"]) {
      const world = started(makeConfig({ volume, failback: "now" }));
      world.crash("a");
      world.node("a").sensors.barred = past;
      world.start("a");
      world.run(30 * DEADTIME);
      assert.equal(world.owner(), "b");
      if (end === "loss") world.crash("b");
      else execute(world, "w", { type: "cleanup", group: "web" });
      world.until("a runs the group", () => world.owner() === "a", 5 * DEADTIME);
    }
  }
});

function interruptStart(world: World, failures = 1): void {
  world.crash("a");
  const past = { group: "web", reason: "crash", failures, cleanups: 0, isTentative: true };
  world.node("a").sensors.barred = past;
  world.start("a");
  world.run(6 * DEADTIME);
}

Deno.test("the ban after an interrupted start keeps no constrained group down", () => {
  // Breaks when web takes the only node of its rival, or leaves the only node of its partner.
  for (const [key, only] of [["togetherWith", "a"], ["neverWith", "b"]] as const) {
    const mail = { [key]: ["web"], candidates: [only], prefer: [] };
    const world = settled(constrained({ mail }));
    interruptStart(world);
    assert.equal(places(world), `a ${only}`);
  }
});

Deno.test("the ban after an interrupted start ends if clients reach no other node", () => {
  const world = started(makeConfig({ ping: ["192.0.2.1"] }));
  interruptStart(world);
  for (const node of ["a", "b"]) {
    world.event(node, { type: "reach", targets: { "192.0.2.1": node === "a" } });
  }
  world.until("a runs the group", () => world.owner() === "a", 10 * DEADTIME);
});

Deno.test("the ban after an interrupted start awaits a resync only the second time", () => {
  // Breaks when one crash keeps the group down for a whole resync, or a crash loop never ends.
  for (const [failures, owner] of [[1, "a"], [2, "b"]] as const) {
    const world = started(makeConfig());
    world.crash("b");
    world.run(4 * DEADTIME);
    world.start("b");
    interruptStart(world, failures);
    world.until(`${owner} runs the group`, () => world.owner() === owner, 10 * DEADTIME);
  }
});
