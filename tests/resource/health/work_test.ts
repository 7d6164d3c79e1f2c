/** What counts as work, and how much time a start earns with it. */
import assert from "node:assert/strict";
import { type Effort, effortsOf } from "../../../src/os/process/effort.ts";
import { nextLeastTime } from "../../../src/resource/health/start_time.ts";
import { familyOf, WorkMeter } from "../../../src/resource/health/work.ts";
import { must, run } from "../../e2e/network.ts";
import { eventually } from "../fixtures.ts";
import { deviceTest } from "../loop_device.ts";

const IDLE: Effort = { processorMs: 5000, storageBytes: 1e9, waitsForDisk: false, parent: 1 };
const HELPER = 99;

type Processes = Record<number, Partial<Effort>> | null;

/** Reads the processes twice a second, for 20 s. */
function metered(at: (now: number) => Processes) {
  const meter = new WorkMeter(0);
  let longestPause = 0;
  for (let now = 0; now <= 20_000; now += 500) {
    const found = at(now);
    const efforts = found && new Map(
      Object.entries(found).map(([pid, effort]) => [Number(pid), { ...IDLE, ...effort }]),
    );
    meter.observe(now, efforts, (pid) => pid === HELPER);
    longestPause = Math.max(longestPause, meter.idleTime(now));
  }
  return { longestPause, isStillWorking: meter.isStillWorking(20_000) };
}

Deno.test("the processor, the disk and a wait for the disk are work, in any process", () => {
  const cases: Record<string, (now: number) => Processes> = {
    "3% of a processor": (now) => ({ 2: { processorMs: 0.03 * now } }),
    "100 kB/s": (now) => ({ 2: { storageBytes: 100 * now } }),
    "a burst every 4 s": (now) => ({ 2: { storageBytes: 1e6 * Math.floor(now / 4000) } }),
    "one long fsync": () => ({ 2: { waitsForDisk: true } }),
    "a short fsync every 3 s": (now) => ({ 2: { waitsForDisk: now % 3000 === 0 } }),
    "a child": (now) => ({ 2: {}, 3: { storageBytes: 100 * now } }),
    "a new child for each step": (now) => ({ 2: {}, [100 + now]: { storageBytes: 100_000 } }),
    "one worker while the others exit": (now) => ({
      ...Object.fromEntries(Array.from({ length: 41 - now / 500 }, (_, nth) => [100 + nth, {}])),
      2: { storageBytes: 100 * now },
    }),
    "a stop script that writes": (now) => ({ 2: {}, [HELPER]: { storageBytes: 100 * now } }),
    "a stop script in a long sync": () => ({ 2: {}, [HELPER]: { waitsForDisk: true } }),
    "nothing that can be measured": () => null,
  };
  for (const [name, at] of Object.entries(cases)) {
    const { longestPause, isStillWorking } = metered(at);
    assert.ok(longestPause < 5000 && isStillWorking, name);
  }
});

Deno.test("timers, a log and a polling stop script are no work", () => {
  const cases: Record<string, (now: number) => Processes> = {
    "earlier work": () => ({ 2: {} }),
    "three clock ticks at once": (now) => ({ 2: { processorMs: 30 * Math.floor(now / 3000) } }),
    "a log": (now) => ({ 2: { storageBytes: 8 * now } }),
    "a loop that starts sleep": (now) => ({
      2: {},
      [HELPER]: { processorMs: 0.3 * now, waitsForDisk: now % 1000 === 500 },
    }),
    "no process left": (now) => now === 0 ? { 2: {} } : {},
  };
  for (const [name, at] of Object.entries(cases)) {
    assert.deepEqual(metered(at), { longestPause: 20_000, isStillWorking: false }, name);
  }
});

Deno.test("a start that has worked only at its beginning has stalled", () => {
  const until = (end: number) => metered((now) => ({ 2: { processorMs: Math.min(now, end) } }));
  assert.deepEqual([until(3000).isStillWorking, until(17_000).isStillWorking], [false, true]);
  const meter = new WorkMeter(0);
  assert.ok(!meter.isStillWorking(100), "it has failed before the first reading");
  meter.observe(60_000, new Map([[2, IDLE]]));
  assert.ok(meter.isStillWorking(60_000), "one reading shows nothing");
});

Deno.test("the children of a service belong to it, and its stop script does not", () => {
  const parents = [[5, 4], [4, 2], [2, 1], [6, 1], [7, 6]] as const;
  const efforts = new Map(parents.map(([pid, parent]) => [pid, { ...IDLE, parent }]));
  assert.deepEqual([...familyOf([2, 3], efforts)], [2, 4, 5]);
});

Deno.test("every finite recovery ends, and loses less than twice its time on each node", () => {
  // Breaks when a node's time is capped, or a resource's own earlier timeout does not count.
  for (const share of [1, 0.9]) {
    for (const recovery of [45_000, 600_000, 36_000_000]) {
      let [least, lost] = [0, 0];
      for (let limit = share * 30_000; limit < recovery; limit = share * least) {
        least = nextLeastTime(least, { duration: limit, end: "working" });
        assert.ok((lost += limit) < 2 * recovery / share ** 2);
      }
    }
  }
});

Deno.test("an idle start and an early crash earn nothing, and a quick start takes the time back", () => {
  assert.equal(nextLeastTime(60_000, { duration: 60_000, end: "idle" }), 60_000);
  assert.equal(nextLeastTime(60_000, { duration: 3000, end: "working" }), 60_000);
  assert.equal(nextLeastTime(60_000, { duration: 45_000, end: "succeeded" }), 60_000);
  assert.equal(nextLeastTime(60_000, { duration: 100, end: "succeeded" }), 200);
  assert.equal(nextLeastTime(0, { duration: 100, end: "succeeded" }), 0);
});

await deviceTest("ext4", "a thread that waits for the disk is seen", async ({ device, path }) => {
  // Breaks when only the state of the process is read, which is that of its sleeping main thread.
  await must(["mount", device, path]);
  await must(["fsfreeze", "--freeze", path]);
  const script = "import sys, threading; threading.Thread(target=open, args=sys.argv[1:]).start()";
  const args = ["-c", script, `${path}/file`, "w"];
  const child = new Deno.Command("python3", { args, stderr: "null" }).spawn();
  const isAsleep = () => /\) S /.test(Deno.readTextFileSync(`/proc/${child.pid}/stat`));
  try {
    await eventually("the wait", async () => {
      return isAsleep() && (await effortsOf([child.pid]))!.get(child.pid)!.waitsForDisk;
    });
  } finally {
    await run(["fsfreeze", "--unfreeze", path]);
    await child.status;
  }
  assert.deepEqual(await effortsOf([child.pid]), new Map());
}, ["fsfreeze", "python3"]);
