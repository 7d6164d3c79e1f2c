/** The counter by which a Secondary shows that its disk is slow, and not hung. */
import assert from "node:assert/strict";
import type { DiskIo } from "../../src/dataplane/disk_io.ts";
import { DiskWatch } from "../../src/dataplane/disk_watch.ts";

/** Returns a disk, and a function that tells whether a change counts as its progress. */
function watched() {
  const disk = { pendingSince: 0, hasPendingWrite: true, completions: 0, readCompletions: 0 };
  const device = { reads: 0, writes: 0 };
  const counters = (_path: string, { withReads = true } = {}) => () =>
    device.writes + (withReads ? device.reads : 0);
  const watch = new DiskWatch(disk as DiskIo, "/dev/data", () => {}, counters);
  const counts = (change: () => void) => {
    const before = watch.countWork();
    change();
    return watch.countWork() !== before;
  };
  return { disk, device, counts };
}

Deno.test("the writes of the device are progress during a flush", () => {
  const { disk, device, counts } = watched();
  assert.equal(counts(() => {}), false);
  assert.equal(counts(() => device.writes++), true);
  assert.equal(counts(() => disk.completions++), true);
});

Deno.test("reads are progress only while no write is outstanding", () => {
  // Breaks when a full thin pool, which still serves reads, keeps its session.
  const { disk, device, counts } = watched();
  const read = () => [device.reads++, disk.completions++, disk.readCompletions++];
  assert.equal(counts(read), false);
  assert.equal(counts(() => disk.hasPendingWrite = false), false);
  assert.equal(counts(read), true);
});

Deno.test("the work of other programs is no progress while the replica has no outstanding I/O", () => {
  const { disk, device, counts } = watched();
  Object.assign(disk, { pendingSince: Infinity, hasPendingWrite: false });
  assert.equal(counts(() => device.writes++), false);
  const begin = () => Object.assign(disk, { pendingSince: 0, hasPendingWrite: true });
  assert.equal(counts(() => [device.writes++, begin()]), false);
});
