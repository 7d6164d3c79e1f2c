/** The fixed plan of the soak test, followed by the sabotage of each checker. */
import assert from "node:assert/strict";
import { testUnless } from "../needs.ts";
import { CHECKERS } from "../soak/checkers/table.ts";
import { launch, soakMissing } from "../soak/launch.ts";

testUnless(
  soakMissing(),
  "the soak test passes its fixed plan, and each checker can fail",
  async () => {
    // Breaks when features do not work together, or when a checker no longer notices a violation.
    const logs = await Deno.makeTempDir({ prefix: "bascule-soak-" });
    const { findings, counts } = await launch({
      mode: "majority",
      fixed: true,
      seed: 0,
      firstRound: 1,
      until: 0,
      deadtime: 3000,
      // Tolerate long gaps in service, so that the result does not depend on the machine's load.
      delay: 60_000,
      keepAgents: false,
      only: [],
      changes: 1,
      logs,
    }, AbortSignal.timeout(900_000));
    assert.deepEqual(findings, [], `${Deno.inspect(findings)}\nThe logs are in ${logs}.`);
    assert.equal(counts["checkers proven"], Object.keys(CHECKERS).length);
    await Deno.remove(logs, { recursive: true });
  },
);
