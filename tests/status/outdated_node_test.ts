/** The problems of a node that has missed a push. */
import assert from "node:assert/strict";
import { healthOf } from "../../src/status/health/health.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { config, group, node } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";

/** The first remedy of each problem that the outdated node causes. */
function firstSteps(document: StatusDocument): string[] {
  return healthOf(document).problems.filter(({ code }) => /^(config|group|failover)/.test(code))
    .map(({ code, remedies: [first] }) =>
      `${code} ${first?.steps.map(({ node, command }) => `${node}: ${command}`)}`
    ).sort();
}

// Breaks when the only advice for the outage is to bring back the node that has failed.
Deno.test("every problem of an outdated node names the command that brings it up to date", () => {
  const pushed = config({}).config.running;
  const nodes = {
    node1: { config: pushed },
    node2: { config: "old" },
    witness: { config: pushed },
  };
  const base = { ...HEALTHY, ...config({ pushed }) };
  assert.deepEqual(firstSteps({ ...base, ...node(nodes), ...group({ oldFile: ["node2"] }) }), [
    "config-mismatch node1: bascule apply",
  ]);
  const down = {
    ...base,
    node: "witness",
    ...node({ ...nodes, node1: { state: "offline" } }),
    ...group({ oldFile: ["node2"], owner: null, state: "stopped" }),
  };
  for (const [maintenance, command] of [[false, "apply"], [true, "config push --copy"]] as const) {
    assert.deepEqual(
      firstSteps({ ...down, maintenance }),
      ["config-mismatch", "group-down"].map((it) =>
        `${it} witness: bascule ${command} --without node1`
      ),
    );
  }
});
