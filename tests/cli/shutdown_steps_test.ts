/** The steps and warnings that `bascule shutdown` prints. */
import assert from "node:assert/strict";
import { shutdownSteps } from "../../src/cli/operate/shutdown_steps.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { HEALTHY } from "../status/fixtures.ts";

function status({ offline = "", upToDate = ["node1", "node2"], volume = {}, against = "" } = {}) {
  return {
    ...HEALTHY,
    quorum: { ...HEALTHY.quorum, votes: offline === "" ? 3 : 2 },
    nodes: HEALTHY.nodes.map((node) =>
      node.name === offline ? { ...node, state: "offline" } : node
    ),
    groups: [{
      ...HEALTHY.groups[0],
      resources: [{ id: "volume:data" }, { id: "mount:/srv" }],
      candidates: [{ node: "node1", against: null }, { node: "node2", against: against || null }],
    }],
    volumes: [{
      ...HEALTHY.volumes[0],
      upToDate,
      peers: [{ node: "node2", disk: "Inconsistent" }],
      ...volume,
    }],
  } as unknown as StatusDocument;
}

Deno.test("a cluster shutdown waits for a resync, and stops the witness last", () => {
  assert.deepEqual(shutdownSteps(status({ upToDate: ["node1"] }), true, "poweroff", true), [
    "1. Wait until the replica of volume data on node2 is in sync.",
    "2. Stop group web on node1: mount:/srv, volume:data.",
    "3. Power off node2 (passive node).",
    "4. Power off node1 (active node).",
    "5. Power off witness (witness).",
  ]);
});

Deno.test("a shutdown does not wait for a replica that cannot catch up", () => {
  const upToDate = ["node1"];
  for (
    const cause of [
      { offline: "node2" },
      { volume: { split: {} } },
      { volume: { standAlone: "disconnected" } },
      { volume: { peers: [{ node: "node2", disk: "Diskless" }] } },
    ]
  ) {
    assert.match(
      shutdownSteps(status({ upToDate, ...cause }), true, "stop", true)[0]!,
      /^1\. Stop/,
    );
  }
});

Deno.test("a shutdown warns of a group that cannot move, a lost quorum and an unreachable node", () => {
  const degraded = status({ offline: "node2", against: "is unreachable" });
  const own = shutdownSteps(degraded, false, "reboot", true).join("\n");
  assert.match(own, /WARNING: group web would be left without a node .*node2 is unreachable/);
  assert.match(own, /only 1 of 3 votes remain/);
  assert.match(shutdownSteps(degraded, true, "stop", true).at(-1)!, /node2 is unreachable/);
  assert.doesNotMatch(shutdownSteps(status(), false, "stop", true).join(), /WARNING/);
});

Deno.test("a shutdown in maintenance mode warns that the groups will not start again", () => {
  for (const all of [true, false]) {
    const steps = shutdownSteps({ ...status(), maintenance: true }, all, "reboot", true);
    assert.match(steps.at(-1)!, /^WARNING: .* "bascule maintenance off"/);
  }
});
