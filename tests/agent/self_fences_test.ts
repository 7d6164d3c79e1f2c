import assert from "node:assert/strict";
import { SelfFences } from "../../src/agent/fencing/self_fences.ts";

Deno.test("a group that has caused repeated self-fences is banned after the reboot", async () => {
  const folder = await Deno.makeTempDir();
  const boot = (id: number) => new SelfFences(folder, `boot ${id}`);
  const counts = (id: number, now: number) =>
    boot(id).takeBanned(now).map(({ failures }) => failures);
  const HOUR = 3_600_000;
  try {
    assert.deepEqual(counts(1, 0), []);
    boot(1).add("web", "it hangs", 0, 0);
    // A single reset causes no ban.
    assert.deepEqual(counts(2, 1), []);
    boot(2).add("web", "it hangs", 0, HOUR);
    boot(2).add("mail", "it hangs", 0, HOUR);
    assert.deepEqual(counts(3, HOUR), [1]);
    // A restarted agent does not repeat the ban, but the next reset continues the count.
    assert.deepEqual(counts(3, HOUR), []);
    boot(3).add("web", "it hangs", 0, 2 * HOUR);
    assert.deepEqual(counts(4, 2 * HOUR), [2]);
    // An administrator's cleanup resets the count.
    boot(4).add("web", "it hangs", 1, 3 * HOUR);
    assert.deepEqual(counts(5, 3 * HOUR), []);
    boot(5).add("web", "it hangs", 1, 24 * HOUR);
    assert.deepEqual(counts(6, 24 * HOUR), []);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
