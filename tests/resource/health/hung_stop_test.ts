/** The watch of a hung service's stop, with readings that the test supplies. */
import assert from "node:assert/strict";
import { pause } from "../../../src/os/process/timers.ts";
import { IDLE_STOP_TIME } from "../../../src/resource/runner/hang.ts";
import { type HungStop, watchHungStop } from "../../../src/resource/runner/work_watch.ts";
import { long } from "../../long.ts";
import { never, withDirectory } from "../fixtures.ts";

const IDLE = {
  processes: [{ pid: 2, startTime: "", bootId: "" }],
  efforts: new Map([[2, { processorMs: 0, storageBytes: 0, waitsForDisk: false, parent: 1 }]]),
};

/** The milliseconds until an idle service is reported. `isEarly` is true for the first 3 s. */
async function timeUntilIdle(change: (isEarly: () => boolean) => Partial<HungStop>) {
  const began = performance.now();
  const reported = new AbortController();
  using _watch = await watchHungStop({
    probe: { read: () => Promise.resolve(IDLE) },
    isFrozen: () => false,
    isStorageStalled: () => Promise.resolve(false),
    idle: () => reported.abort(),
    ...change(() => performance.now() - began < 3000),
  }, never());
  await pause(4 * IDLE_STOP_TIME, reported.signal);
  return reported.signal.aborted ? performance.now() - began : Infinity;
}

long(withDirectory)("a service that cannot work, or cannot be observed, is not idle", async () => {
  // Breaks when a short loss of the lease, or a stalled disk, gets a saving service killed.
  let readings = 0;
  const [idle, frozen, unread, stalled, invisible] = await Promise.all([
    timeUntilIdle(() => ({})),
    timeUntilIdle((isFrozen) => ({ isFrozen })),
    timeUntilIdle(() => ({
      probe: { read: () => Promise.resolve(++readings === 6 ? null : IDLE) },
    })),
    timeUntilIdle(() => ({ isStorageStalled: () => Promise.resolve(true) })),
    timeUntilIdle(() => ({ probe: { read: () => Promise.resolve(null) } })),
  ]);
  assert.ok(idle >= IDLE_STOP_TIME && idle < Infinity);
  for (const time of [frozen, unread]) assert.ok(time > IDLE_STOP_TIME + 1000 && time < Infinity);
  assert.deepEqual([stalled, invisible], [Infinity, Infinity]);
});
