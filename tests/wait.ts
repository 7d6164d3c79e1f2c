/** Polls for a condition, so that tests do not depend on the speed of the machine. */
import assert from "node:assert/strict";
import { sleep } from "../src/os/process/timers.ts";

/** Waits until `condition` returns a truthy value, and fails after a timeout. Times are in ms. */
export async function until(
  what: string,
  condition: () => unknown,
  { timeout = 60_000, interval = 10 } = {},
): Promise<void> {
  const deadline = performance.now() + timeout;
  while (!await condition()) {
    assert.ok(performance.now() < deadline, `timed out waiting until ${what}`);
    await sleep(interval);
  }
}
