/** Tests when a thread spins before sleeping, and that it backs off if spinning finds no work. */
import assert from "node:assert/strict";
import { SpinWait } from "../../src/os/io/spin_wait.ts";

/** Simulates waits of `length` milliseconds each, and returns how many began with a spin. */
function countSpins(waits: number, length: number, processors = 2): number {
  let now = 0;
  let count = 0;
  const spin = new SpinWait(() => now, processors);
  for (let wait = 0; wait < waits; wait++) {
    const work = now + length;
    const ready = () => (now += 0.0005) >= work;
    if (spin.due(true)) {
      count++;
      if (spin.spin(ready)) continue;
    }
    now = Math.max(now, work);
    spin.slept();
  }
  return count;
}

Deno.test("a thread spins if work keeps arriving quickly", () => {
  assert.ok(countSpins(1000, 0.05) > 990);
});

Deno.test("a thread never polls on the only processor", () => {
  assert.equal(countSpins(1000, 0.05, 1), 0);
});

Deno.test("a thread does not spin if its waits are long", () => {
  assert.equal(countSpins(1000, 5), 0);
});

Deno.test("unsuccessful spins become rare, even if the waits are short", () => {
  let now = 0;
  let count = 0;
  const spin = new SpinWait(() => now, 2);
  for (let wait = 0; wait < 10_000; wait++) {
    if (spin.due(true)) {
      count++;
      assert.equal(spin.spin(() => (now += 0.001) < 0), false);
    }
    now += 0.1;
    spin.slept();
  }
  assert.ok(count > 0 && count < 20, `${count} looks`);
});

Deno.test("work that arrives during the last yield counts as a successful spin", () => {
  let now = 0;
  const spin = new SpinWait(() => now += 1, 2);
  let done = 0;
  for (let wait = 0; wait < 1000; wait++) {
    let looked = 0;
    // The work appears after the first burst of polls, when the time limit has already passed.
    if (spin.due(true) && spin.spin(() => ++looked > 64)) done++;
    else {
      now -= 1;
      spin.slept();
    }
  }
  assert.ok(done > 900, `${done} looks found work`);
});
