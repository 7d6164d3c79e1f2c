import assert from "node:assert/strict";
import { ClosedFiles } from "../../../src/resource/flush/closed_files.ts";
import { Pace } from "../../../src/resource/flush/pace.ts";

const MIB = 2 ** 20;

/** Plays a minute in which events never cease, and returns the flushes of its second half. */
function steadyState({ duration = 0, written = 0, growth = 0 }) {
  const pace = new Pace();
  const begins = [];
  for (let began = 0; began < 60_000;) {
    begins.push(began);
    began = pace.after({ began, ended: began + duration, written, growth }).earliest;
  }
  return { interval: begins.at(-1)! - begins.at(-2)!, begins };
}

Deno.test("a quiet file system is flushed soon after an event, and otherwise once a second", () => {
  const pace = new Pace();
  for (let began = 0; began < 10_000; began += 1000) {
    const next = pace.after({ began, ended: began + 10, written: 8192, growth: 4096 });
    assert.deepEqual(next, { earliest: began + 60, latest: began + 1000 });
  }
});

// Breaks when a stream of small files leaves one of them unflushed for more than 0.2 s.
Deno.test("a stream of events causes eight flushes a second", () => {
  const { interval, begins } = steadyState({ duration: 10, written: 16_384 });
  assert.deepEqual(begins.slice(0, 5), [0, 60, 120, 180, 305]);
  assert.equal(interval, 125);
});

Deno.test("flushes take at most a quarter of the time, but no rest exceeds 5 s", () => {
  assert.equal(steadyState({ duration: 300 }).interval, 1200);
  assert.equal(steadyState({ duration: 4000 }).interval, 9000);
});

Deno.test("rewritten data are limited to 5 MiB/s, and new data are not limited", () => {
  assert.equal(steadyState({ duration: 20, written: 10 * MIB }).interval, 2000);
  assert.equal(steadyState({ duration: 20, written: 100 * MIB }).interval, 5020);
  assert.equal(steadyState({ duration: 20, written: 100 * MIB, growth: 100 * MIB }).interval, 125);
});

Deno.test("an occasional large file causes no rest", () => {
  const next = new Pace().after({ began: 0, ended: 1000, written: 200 * MIB, growth: 200 * MIB });
  assert.equal(next.earliest, 1050);
});

// Breaks when the failure of the passive node leaves a quiet volume unflushed for 5 s more.
Deno.test("one flush that has waited for long causes no rest", () => {
  const pace = new Pace();
  assert.equal(pace.after({ began: 0, ended: 3000, written: 0, growth: 0 }).earliest, 3050);
  assert.equal(pace.after({ began: 3050, ended: 3060, written: 0, growth: 0 }).earliest, 3110);
});

// Breaks when a preallocated image may be rewritten at any rate.
Deno.test("growth excuses the writes of one further flush only", () => {
  const pace = new Pace();
  const restAfter = (began: number, written: number, growth: number) =>
    pace.after({ began, ended: began + 10, written, growth }).earliest - began - 10;
  assert.equal(restAfter(0, 0, 10_000 * MIB), 50);
  assert.equal(restAfter(1000, 100 * MIB, 0), 50);
  // The credit pays for this one.
  assert.equal(restAfter(2000, 100 * MIB, 0), 50);
  assert.equal(restAfter(3000, 100 * MIB, 0), 5000);
});

// Breaks when a log or a mailbox that is opened for each entry waits for the timer.
Deno.test("a flush can wait only if all closed files were closed recently with the same size", () => {
  const closed = new ClosedFiles();
  const canWait = (now: number, sizes: Record<string, number>) =>
    closed.areReopened(new Map(Object.entries(sizes)), now);
  assert.ok(!canWait(0, { table: 8192, log: 100 }));
  assert.ok(canWait(60, { table: 8192, log: 100 }));
  assert.ok(!canWait(120, { table: 8192, log: 150 }));
  assert.ok(!canWait(180, { table: 8192, other: 8192 }));
  assert.ok(canWait(240, { log: 150 }));
  assert.ok(!canWait(5000, { log: 150 }));
});
