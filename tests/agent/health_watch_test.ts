import assert from "node:assert/strict";
import { HealthWatch } from "../../src/agent/health/health_watch.ts";
import type { LogEvent } from "../../src/protocol/messages.ts";
import type { NodeStatus, StatusDocument } from "../../src/status/types.ts";
import { makeConfig } from "../cluster/configs.ts";
import { HEALTHY } from "../status/fixtures.ts";

function watching(document: () => StatusDocument): HealthWatch {
  return new HealthWatch(makeConfig(), "node1", { document, opening: () => null, announce() {} });
}

Deno.test("a problem keeps its start time, and a shutdown is remembered until the node is back", () => {
  let witness: Partial<NodeStatus> = {};
  const watch = watching(() => ({
    ...HEALTHY,
    nodes: HEALTHY.nodes.map((node) => node.name === "witness" ? { ...node, ...witness } : node),
  }));
  const after = (change: Partial<NodeStatus>) => {
    witness = change;
    return watch.status().health.problems[0];
  };
  const stopped = after({ state: "offline", stopping: true })!;
  assert.equal(stopped.code, "node-stopped");
  while (Date.now() <= Date.parse(stopped.since!)) continue;
  assert.deepEqual(after({ state: "offline" }), stopped);
  assert.equal(after({}), undefined);
  assert.equal(after({ state: "offline" })!.code, "node-unreachable");
  watch.close();
});

Deno.test("an evaluation that fails is logged once, and the next one follows", async () => {
  let calls = 0;
  const watch = watching(() => {
    if (++calls > 2) return HEALTHY;
    watch.hurry();
    throw new Error("planted");
  });
  const notes: LogEvent[] = [];
  watch.following((note) => notes.push(note));
  // The timer of the watch does not keep the process running.
  const keeper = setInterval(() => {}, 1000);
  watch.hurry();
  const verdict = await new Promise((resolve) =>
    watch.subscribe(({ verdict }) => resolve(verdict))
  );
  clearInterval(keeper);
  watch.close();
  assert.equal(verdict, "OK");
  assert.deepEqual(notes.map(({ rule }) => rule), ["health-failed"]);
});
