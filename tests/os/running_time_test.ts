import assert from "node:assert/strict";
import { withTimeout } from "../../src/agent/fencing/fence_agent.ts";
import { runningMs, runningTimeout, watchPauses } from "../../src/os/process/running_time.ts";
import { pause, within } from "../../src/resource/process/process_group.ts";
import { standStill } from "./stand_still.ts";

Deno.test("a timeout survives a pause of the thread, and expires afterwards", async () => {
  // Breaks when a hypervisor's snapshot fails every check, hook and fence action in progress.
  using _pauses = watchPauses();
  const expiry = (signal: AbortSignal) => new Promise((resolve) => signal.onabort = resolve);
  let expired = 0;
  const timeouts = [
    pause(1000),
    expiry(runningTimeout(1000)),
    within(1000, expiry),
    withTimeout({ timeout: 1000 }, new AbortController().signal, expiry),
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
