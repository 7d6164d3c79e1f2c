/** The problems of a group that has failed on all of its nodes. */
import assert from "node:assert/strict";
import { healthOf } from "../../src/status/health/health.ts";
import { documentOf } from "../scenarios/commands.ts";
import { group, node } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";
import { build, THREE } from "./forecast_worlds.ts";

Deno.test("a failed group keeps its one problem while it moves between banned nodes", () => {
  // Breaks when that move counts as planned, and each ban is reported beside it.
  const failed = { node1: "it exited", node2: "it exited" };
  for (const state of ["stopping", "taking", "failed"] as const) {
    const { problems } = healthOf({ ...HEALTHY, ...group({ state, failed }) });
    assert.deepEqual(problems.map(({ code }) => code), ["group-failed"]);
  }
  const leaving = group({ state: "stopping", failed: { node1: "it exited" } });
  assert.ok(
    healthOf({ ...HEALTHY, ...leaving }).problems.every((it) => it.code !== "group-failed"),
  );
});

Deno.test("the first remedy for a failed group ends the standby mode of a node that could run it", () => {
  const failed = group({ state: "failed", owner: "node2", failed: { node2: "it exited" } });
  const { problems } = healthOf({
    ...HEALTHY,
    ...failed,
    ...node({ node1: { state: "standby" } }),
  });
  assert.match(JSON.stringify(problems[0]!.remedies[0]), /bascule unstandby node1/);
});

Deno.test("a failover to a last resort is forecast as possible, but uncertain", () => {
  const history = "services node2 fail; move web node2; run 4s";
  const stage = build([THREE, history, "DEGRADED"]);
  const { verdict, failover: [forecast] } = healthOf(documentOf(stage, stage.machine("node1")));
  assert.deepEqual([verdict, forecast!.ready, forecast!.stoppedBy], ["DEGRADED", true, []]);
  assert.equal(forecast!.doubt, "it has failed on node2, which is only a last resort");
});
