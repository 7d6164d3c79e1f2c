/** Which sequences of a thread's states mean that the process cannot exit. */
import assert from "node:assert/strict";
import { hasBlockedThread } from "../../src/os/process/blocked_exit.ts";

/** Every thread passes through these states, and keeps the last one. */
function isBlockedAfter(states: string): Promise<boolean> {
  const checks = new Map<number, number>();
  return hasBlockedThread((thread) => {
    const index = checks.get(thread) ?? 0;
    checks.set(thread, index + 1);
    return states[index] ?? states.at(-1);
  });
}

Deno.test("a thread is blocked even if it is woken meanwhile, but not if it sleeps or only runs", async () => {
  const results = await Promise.all(["D", "RRDDRD", "DDDDS", "S", "R"].map(isBlockedAfter));
  assert.deepEqual(results, [true, true, false, false, false]);
});
