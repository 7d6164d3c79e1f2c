import assert from "node:assert/strict";
import { runningMs, runningTimeout, watchPauses } from "../../src/os/process/running_time.ts";
import { pause, withTimeout } from "../../src/os/process/timers.ts";
import { standStill } from "./stand_still.ts";

Deno.test("a timeout survives a pause of the thread, and expires afterwards", async () => {
  // Breaks when a hypervisor's snapshot fails every check, hook and fence action in progress.
  using _pauses = watchPauses();
  const expiry = (signal: AbortSignal) => new Promise((resolve) => signal.onabort = resolve);
  let expired = 0;
  const timeouts = [
    pause(1000),
    expiry(runningTimeout(1000)),
    withTimeout(1000, expiry),
    withTimeout(1000, expiry, new AbortController().signal),
  ].map((timeout) => timeout.then(() => expired++));
  standStill(1100);
  await pause(10);
  assert.equal(expired, 0);
  await Promise.all([...timeouts, pause(1000)]);
});

Deno.test("running time advances on a thread that is always late", () => {
  // Breaks when an overloaded agent waits forever for a hung program.
  using _pauses = watchPauses();
  const before = runningMs();
  standStill(450);
  assert.equal(Math.round(runningMs() - before), 100);
});
