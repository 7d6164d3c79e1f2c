/** CI must run each feature with real agents. */
import assert from "node:assert/strict";
import { filesUnder } from "../../tools/source_tree.ts";
import { LONG, mayOmitAgents, ONLY_LONG } from "../../tools/test/long.ts";
import { select } from "../../tools/test/plan.ts";
import { registeredTests } from "./registered.ts";

// Breaks when all tests of a feature become long, so that only the full set runs it.
Deno.test("CI runs a test of each file that starts real agents, unless a reason is listed", async () => {
  const files = select(filesUnder("tests"), "all").filter(mayOmitAgents);
  const omitted = [...Map.groupBy(await registeredTests(files, false), ({ file }) => file)]
    .filter(([, tests]) => tests.every(({ name }) => name.startsWith(`not run here (${LONG})`)));
  assert.deepEqual(
    omitted.map(([file]) => file).sort(),
    Object.keys(ONLY_LONG).sort(),
    `${omitted.map(([file]) => file).join(", ")} have only long tests, which differs from ` +
      "ONLY_LONG in tools/test/long.ts. Let CI run one test of each file, or update that list",
  );
});
