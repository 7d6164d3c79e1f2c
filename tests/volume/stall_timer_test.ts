/** Tests the measurement of how long a disk has made no progress. */
import assert from "node:assert/strict";
import { StallTimer } from "../../src/volume/stall_timer.ts";

Deno.test("time without progress counts only while I/O is outstanding and the process is running", () => {
  const silence = new StallTimer(2000);
  let now = 50_000;
  const look = (passed: number, owes: boolean, signs: number) =>
    silence.sample(now += passed, owes, signs);
  assert.equal(look(0, false, 1), 0);
  assert.equal(look(1000, true, 2), 0, "the disk has just made progress");
  assert.equal(look(1000, true, 2), 1000);
  assert.equal(look(1000, true, 2), 2000);
  // The process was paused for an hour, so completions may still be waiting to be collected.
  assert.equal(look(3_600_000, true, 2), 4000);
  assert.equal(look(1000, true, 3), 0);
  assert.equal(look(1000, true, 3), 1000);
  assert.equal(look(1000, false, 3), 0, "no I/O is outstanding");
});
