import assert from "node:assert/strict";
import { Ledger } from "./ledger.ts";
import { PLAIN } from "./plan.ts";
import type { Trial } from "./trial.ts";

Deno.test("the lab's ledger resumes unfinished rounds, summarizes them and keeps failures", () => {
  const path = Deno.makeTempFileSync();
  const play = () => Promise.resolve();
  const trial: Trial = { name: "cuts", about: "none lost", plan: PLAIN, rounds: [3, 4], play };
  try {
    const first = new Ledger(path, false);
    first.add({ trial: "cuts", round: 1, figures: { outage: 2 } });
    first.add({ trial: "cuts", round: 2, figures: {}, failure: "one lost" });
    const second = new Ledger(path, false);
    assert.deepEqual(second.remainingRounds(trial), [2, 3]);
    second.add({ trial: "cuts", round: 2, figures: { outage: 3 } });
    assert.deepEqual(new Ledger(path, true).report(trial), [
      "cuts: none lost",
      "  2 passed, 1 failed, 2 to go",
      "  outage: median 2.5 s, at most 3.0 s",
      "  round 2: one lost",
    ]);
  } finally {
    Deno.removeSync(path);
  }
});
