/** The fixed plans of the soak test, each followed by the sabotage of its checkers. */
import assert from "node:assert/strict";
import { long } from "../long.ts";
import { skippedFor } from "../needs.ts";
import { rootOf } from "../resource/with_systemd.ts";
import { CHECKERS } from "../soak/checkers/table.ts";
import { launch, soakMissing } from "../soak/launch.ts";
import { ROUTINE_CHECKERS } from "../soak/routine/checkers.ts";
import { routineSettings } from "../soak/routine/debian.ts";
import type { Settings } from "../soak/settings.ts";

const test = skippedFor(soakMissing());

async function assertPasses(
  checkers: object,
  minutes: number,
  settings: Partial<Settings> & Pick<Settings, "root">,
) {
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
    ways: 0,
    logs,
    ...settings,
  }, AbortSignal.timeout(60_000 * minutes));
  assert.deepEqual(findings, [], `${Deno.inspect(findings)}\nThe logs are in ${logs}.`);
  assert.equal(counts["checkers proven"], Object.keys(checkers).length);
  await Deno.remove(logs, { recursive: true });
}

test("the soak test passes its fixed plan, and each checker can fail", async () =>
  // Breaks when features do not work together, or when a checker no longer notices a violation.
  assertPasses(CHECKERS, 15, { root: await rootOf("Debian 13") }));

long(test)(
  "the soak test passes its fixed plan on the system of this machine",
  () => assertPasses(CHECKERS, 15, { root: "/" }),
);

long(test)(
  "routine work on Debian machines harms nothing, and each checker can fail",
  async () => {
    // Breaks when the agent causes an outage or an alert on machines on which nothing fails.
    await assertPasses(ROUTINE_CHECKERS, 25, { deadtime: 8000, ...await routineSettings() });
  },
);
