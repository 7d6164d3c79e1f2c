/** The verdict of an agent that has just started, and does not know the cluster yet. */
import assert from "node:assert/strict";
import { healthOf } from "../../src/status/health/health.ts";
import { documentOf, perform } from "../scenarios/commands.ts";
import { build, THREE } from "./forecast_worlds.ts";

/** Starts the agent of a node again, and returns its verdicts up to the first OK or DOWN. */
function verdicts(history: string, node: string): string[] {
  const stage = build([THREE, history, "DEGRADED"]);
  const machine = stage.machine(node);
  const seen = new Set<string>();
  perform(stage, `start ${node}`);
  stage.pass(10_000, () => {
    if (machine.agent !== null) seen.add(healthOf(documentOf(stage, machine)).verdict);
    return seen.has("OK") || seen.has("DOWN");
  });
  return [...seen];
}

// Breaks when the upgrade of a witness or a passive node looks like an outage.
Deno.test("an agent that joins a serving cluster never reports DOWN", () => {
  for (const node of ["node2", "witness"]) {
    assert.deepEqual(verdicts(`crash ${node}`, node), ["DEGRADED", "OK"], node);
  }
});

Deno.test("an agent that stays without a quorum reports DOWN, and never OK", () => {
  assert.deepEqual(verdicts("power node1 node2 witness", "node1"), ["DEGRADED", "DOWN"]);
});
