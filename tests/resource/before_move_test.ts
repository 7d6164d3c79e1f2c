/** The time limits of the test that precedes a planned move. */
import assert from "node:assert/strict";
import { missingPrerequisite } from "./checks.ts";
import { configOf, SAMPLE } from "../config/sample.ts";

Deno.test("a move accepts a provider that is slower than the periodic test allows", async () => {
  // Breaks when a slow command-line client of a cloud prevents every switchover.
  const { groups } = configOf(`${SAMPLE}
    [providers.slow]\nkind = "command"\ntimeout = "10m"
    claim = ["/bin/true"]\nholder = ["/bin/sleep", "0.3"]
    [groups.zz]\nresources = [
      { kind = "external", address = "slow.example", provider = "slow" },
      { kind = "process", name = "zz", command = ["/bin/true"] },
    ]`);
  const original = setTimeout;
  // The limits of the periodic test expire before the command ends.
  const hurried = (action: () => void, delay = 0) =>
    original(action, delay > 5000 && delay <= 10_000 ? delay / 100 : delay);
  Object.assign(globalThis, { setTimeout: hurried });
  try {
    const { resources } = groups.at(-1)!;
    assert.equal(await missingPrerequisite(resources, "a", { isBeforeMove: true }), null);
  } finally {
    Object.assign(globalThis, { setTimeout: original });
  }
});
