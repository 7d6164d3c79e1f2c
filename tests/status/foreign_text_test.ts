/** The text that another node reports never becomes a part of a command that a remedy advises. */
import assert from "node:assert/strict";
import { CODES } from "../../src/explanations/problem_codes.ts";
import { healthOf } from "../../src/status/health/health.ts";
import { node } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";

const TEXT = "x;marker";

// Breaks when an administrator who pastes a remedy would run the words of a holder of the cluster key.
Deno.test("a remedy quotes or omits the text of another node's finding", () => {
  const names = [TEXT, "", ...[...HEALTHY.groups, ...HEALTHY.volumes].map(({ name }) => name)];
  const unquoted = new Set<string>();
  for (const code of Object.keys(CODES)) {
    const findings = names.map((name) => (
      { code, name, detail: TEXT, values: Array(4).fill(TEXT), output: [TEXT] }
    ));
    for (const reporter of ["node1", "node2"]) {
      const document = { ...HEALTHY, ...node({ [reporter]: { findings } }), node: "witness" };
      const remedies = healthOf(document).problems.flatMap(({ remedies }) => remedies);
      for (const { command } of remedies.flatMap(({ steps }) => steps)) {
        if (command?.replace(/'[^']*'/g, "").includes(TEXT)) unquoted.add(`${code}: ${command}`);
      }
    }
  }
  assert.deepEqual([...unquoted], []);
});
