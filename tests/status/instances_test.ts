/** The health and the forecast of a group with `everywhere = true`. */
import assert from "node:assert/strict";
import { healthOf } from "../../src/status/health/health.ts";
import type { GroupStatus } from "../../src/status/types.ts";
import { HEALTHY } from "./fixtures.ts";

function healthWith(...states: GroupStatus["state"][]) {
  const groups = states.map((state, index): GroupStatus => {
    const node = `node${index + 1}`;
    return {
      name: `proxy@${node}`,
      instanceOf: "proxy",
      owner: state === "running" ? node : null,
      state,
      resources: [],
      failed: state === "failed" ? { [node]: "it exited" } : {},
      candidates: [{ node, against: null, reaches: 0, of: 0 }],
    };
  });
  const { verdict, problems, failover } = healthOf({ ...HEALTHY, volumes: [], groups });
  return [
    verdict,
    problems.map(({ code }) => code),
    failover[0]!.stoppedBy.map(({ kind, node }) => `${kind} ${node}`),
  ];
}

Deno.test("a group with instances is down only when all of them are", () => {
  assert.deepEqual(healthWith("running", "running"), ["OK", [], []]);
  assert.deepEqual(healthWith("running", "failed"), ["DEGRADED", ["instance-down"], [
    "node node1",
    "link node1",
  ]]);
  assert.deepEqual(healthWith("failed", "failed"), ["DOWN", ["group-failed", "group-failed"], []]);
});
