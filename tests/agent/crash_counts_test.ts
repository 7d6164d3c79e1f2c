import assert from "node:assert/strict";
import { RestartCounts } from "../../src/agent/groups/restart_counts.ts";
import { CrashRecord } from "../../src/agent/state/crash_record.ts";
import type { Note } from "../../src/cluster/protocol/messages.ts";

const DAY = 24 * 3600_000;

Deno.test("an agent's crashes count until a cleanup, a reboot or the next day", async () => {
  const directory = Deno.makeTempDirSync();
  let [boot, now] = ["first", 0];
  const start = () => {
    const record = new CrashRecord(directory, boot, () => now);
    void record.during(new Promise(() => {}));
    return record;
  };
  try {
    await new CrashRecord(directory, boot, () => now).during(Promise.resolve());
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
  const crashesAfter = (...rules: Note["rule"][]) => {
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
