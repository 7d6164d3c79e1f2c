import assert from "node:assert/strict";
import type { ResourceConfig } from "../../../src/config/types.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { StartTimes } from "../../../src/resource/runner/start_times.ts";
import { watchStart } from "../../../src/resource/runner/work_watch.ts";
import { eventually, TIMES } from "../fixtures.ts";

// Breaks when a night of retries makes a much later start on that node delay a failover.
Deno.test("earned time is forgotten once the group has run on another node for longer", async () => {
  let isElsewhere = false;
  const context = () => ({ node: "a", group: "web", runsElsewhere: () => isElsewhere });
  const times = new StartTimes({ context, note() {} });
  const earn = (id: string, duration: number) =>
    times.record({ id, ...TIMES } as ResourceConfig, 0, "action", { duration, end: "working" });
  earn("short", 50);
  earn("long", 3_600_000);
  await sleep(1100);
  assert.equal(times.least("short", "action"), 100);
  isElsewhere = true;
  await eventually("the short time is forgotten", () => times.least("short", "action") === 0);
  assert.equal(times.least("long", "action"), 7_200_000);
  times.close();
});

Deno.test("a start that a stop interrupts early earns no time", async () => {
  const stop = new AbortController();
  const unmeasured = { read: () => Promise.resolve(null) };
  const { attempt } = await watchStart(unmeasured, 600_000, stop.signal, async () => {
    await sleep(2100);
    stop.abort("the group is stopping");
    return { failure: "aborted" };
  });
  assert.equal(attempt.end, "idle");
});
