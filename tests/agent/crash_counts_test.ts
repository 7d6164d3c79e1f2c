import assert from "node:assert/strict";
import { RestartCounts } from "../../src/agent/groups/restart_counts.ts";
import { CrashRecord } from "../../src/agent/state/crash_record.ts";
import type { LogEvent } from "../../src/protocol/messages.ts";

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
