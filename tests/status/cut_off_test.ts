/** The health of a pair in which only the ping targets show which node is cut off from the clients. */
import assert from "node:assert/strict";
import { healthOf } from "../../src/status/health/health.ts";
import type { GroupStatus } from "../../src/status/types.ts";
import { group, ids, quorum } from "./changes.ts";
import { ENDPOINT, HEALTHY } from "./fixtures.ts";

const SILENT = { name: "eth0", links: [], groups: ["web"], fault: "silent" } as const;

/** Returns a pair in which one node reaches no ping target. */
function pair(lost: string, peer: "heard" | "silent" | "offline", more: Partial<GroupStatus> = {}) {
  const nodes = HEALTHY.nodes.slice(0, 2).map((node) => ({
    ...node,
    reach: { "192.0.2.254": node.name !== lost },
    ...(peer === "silent" && { interfaceFaults: [SILENT] }),
    ...(peer === "offline" && node.name === "node2" && { state: "offline" as const }),
  }));
  const candidates = nodes.map(({ name }) => ({
    node: name,
    against: null,
    reaches: name === lost ? 0 : 1,
    of: 1,
  }));
  return { ...HEALTHY, nodes, ...quorum({ mode: "survivor" }), ...group({ candidates, ...more }) };
}

Deno.test("a group is down if nothing answers its node on the client network", () => {
  // Breaks when the last node claims to serve behind a dead switch port.
  assert.match(ids(pair("node1", "offline")), /^DOWN ping-failed:node1/);
  assert.match(ids(pair("node1", "silent")), /^DOWN .*ping-failed:node1/);
  assert.match(ids(pair("node1", "heard")), /^DEGRADED/);
  assert.match(ids(pair("node1", "silent", { endpoint: ENDPOINT })), /^DEGRADED/);
});

Deno.test("a node that is cut off is neither a failover target nor an observer", () => {
  // Breaks when the forecast or the verdict relies on a node behind a dead switch port.
  assert.ok(healthOf(pair("node2", "heard")).failover[0]!.ready);
  assert.match(healthOf(pair("node2", "silent")).failover[0]!.reason!, /reaches no ping target/);
  const endpoint = { ...ENDPOINT, state: "down" } as const;
  assert.match(ids(pair("node2", "heard", { endpoint })), /^DOWN endpoint-down/);
  assert.match(ids(pair("node2", "silent", { endpoint })), /^DEGRADED .*endpoint-unverified/);
});

Deno.test("a group is down if its ping targets answer only a node that cannot take over", () => {
  // Breaks when a cut that only the pings reveal is reported as a mere degradation.
  const candidates = (reaches: number) => [
    { node: "node1", against: null, reaches: 0, of: 1 },
    { node: "node2", against: "has no up-to-date replica", reaches, of: 1 },
  ];
  assert.match(ids(pair("node1", "heard", { candidates: candidates(1) })), /^DOWN ping-failed/);
  assert.doesNotMatch(ids(pair("node1", "heard", { candidates: candidates(0) })), /^DOWN/);
});
