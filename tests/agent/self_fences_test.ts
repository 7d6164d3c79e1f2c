import assert from "node:assert/strict";
import { SelfFences } from "../../src/agent/fencing/self_fences.ts";

Deno.test("a group for which a machine was reset again and again has to rest after the boot", async () => {
  const folder = await Deno.makeTempDir();
  const boot = (id: number) => new SelfFences(folder, `boot ${id}`);
  const counts = (id: number, now: number) =>
    boot(id).takeBanned(now).map(({ failures }) => failures);
  const HOUR = 3_600_000;
  try {
    assert.deepEqual(counts(1, 0), []);
    boot(1).add("web", "it hangs", 0, 0);
    // Once may have been chance.
    assert.deepEqual(counts(2, 1), []);
    boot(2).add("web", "it hangs", 0, HOUR);
    boot(2).add("mail", "it hangs", 0, HOUR);
    assert.deepEqual(counts(3, HOUR), [1]);
    // A restart of the agent forgets it, the next reset does not.
    assert.deepEqual(counts(3, HOUR), []);
    boot(3).add("web", "it hangs", 0, 2 * HOUR);
    assert.deepEqual(counts(4, 2 * HOUR), [2]);
    // A person has mended it since.
    boot(4).add("web", "it hangs", 1, 3 * HOUR);
    assert.deepEqual(counts(5, 3 * HOUR), []);
    boot(5).add("web", "it hangs", 1, 24 * HOUR);
    assert.deepEqual(counts(6, 24 * HOUR), []);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
