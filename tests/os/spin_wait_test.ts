/** When a thread looks for work before it sleeps: what it costs when that is in vain. */
import assert from "node:assert/strict";
import { SpinWait } from "../../src/os/io/spin_wait.ts";

/** Waits that are all this long, milliseconds: how many of them began with a look? */
function looks(waits: number, length: number, processors = 2): number {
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

Deno.test("a client that answers soon is met awake", () => {
  assert.ok(looks(1000, 0.05) > 990);
});

Deno.test("a thread never polls on the only processor", () => {
  assert.equal(looks(1000, 0.05, 1), 0);
});

Deno.test("a thread that has little to do sleeps", () => {
  assert.equal(looks(1000, 5), 0);
});

Deno.test("looks that are in vain become rare, although the waits are short", () => {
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

Deno.test("work that came while somebody else had the processor is no disappointment", () => {
  let now = 0;
  const spin = new SpinWait(() => now += 1, 2);
  let done = 0;
  for (let wait = 0; wait < 1000; wait++) {
    let looked = 0;
    // It is there after the first burst, when the time is up already.
    if (spin.due(true) && spin.spin(() => ++looked > 64)) done++;
    else {
      now -= 1;
      spin.slept();
    }
  }
  assert.ok(done > 900, `${done} looks found work`);
});
