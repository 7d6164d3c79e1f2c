/** Tests which node may take an existing group after a volume has been added to it. */
import assert from "node:assert/strict";
import { eligibleNodes } from "../../src/cluster/groups/placement/group_location.ts";
import { decide } from "../../src/cluster/ownership/decide.ts";
import type { NodeFacts, OwnershipInput } from "../../src/cluster/ownership/input.ts";
import type { ReplicaHealth } from "../../src/protocol/messages.ts";
import { makeConfig } from "./configs.ts";
import { factsAbout, GENERATION, healthOf, STABLE } from "./decisions.ts";

const { groups: [GROUP], volumes: [DATA] } = makeConfig();
const BLANK = { blank: "zero", generation: "0".repeat(16) } as const;

function node(name: string, logs: Partial<ReplicaHealth>, change: Partial<NodeFacts> = {}) {
  const replicas = {
    data: healthOf(`${name}-data`),
    logs: { ...healthOf(`${name}-logs`), ...logs },
  };
  return factsAbout(name, { replicas, ...change });
}

/**
 * What node a knows about the released group, whose record names only the volume `data`. Without
 * `upToDate`, the group has no record.
 */
function inputOf(a: NodeFacts, b: NodeFacts, upToDate: string[] | null): OwnershipInput {
  const volumes = upToDate && { data: { generation: GENERATION, upToDate } };
  return {
    ...STABLE,
    group: GROUP!,
    volumes: [DATA!, { ...DATA!, name: "logs" }],
    self: { node: "a", incarnation: 1 },
    nodes: [a, b, factsAbout("w", { replicas: {}, sameConfig: upToDate === null })],
    record: volumes && { version: 9, epoch: 3, owner: null, volumes },
    waitedFor: 60_000,
  };
}

function says(a: NodeFacts, b: NodeFacts, upToDate: string[] | null = ["a-data", "b-data"]) {
  const { action, to, why } = decide(inputOf(a, b, upToDate));
  return `${action} ${to ?? why.text}`;
}

// Breaks when the release that a push causes leaves the group permanently stopped.
Deno.test("a group with an added volume is taken by the node that has the data of all its volumes", () => {
  assert.equal(says(node("a", BLANK), node("b", BLANK)), "take a");
  assert.equal(says(node("a", BLANK), node("b", {})), "wait b");
  assert.equal(says(node("a", { disk: "Outdated" }), node("b", {})), "wait b");
  assert.equal(says(node("a", BLANK), node("b", BLANK), ["b-data"]), "wait b");
  // Each has the data of one volume: a takes the group to bring its volume to b.
  assert.equal(says(node("a", BLANK), node("b", {}), ["a-data"]), "take a");
});

// Breaks when a group that is renamed while two disks lag behind never starts again.
Deno.test("a new group whose volumes have their data on different nodes begins with a resync", () => {
  const outdated = { disk: "Outdated" } as const;
  const b = node("b", {});
  const lagging = { ...b, replicas: { ...b.replicas, data: healthOf("b-data", outdated) } };
  assert.equal(says(node("a", outdated), b, null), "wait b");
  assert.equal(says(node("a", outdated), lagging, null), "take a");
  // Otherwise, constraints would move healthy groups to make room for one that cannot run there.
  assert.deepEqual(eligibleNodes(inputOf(node("a", outdated), lagging, null)), []);
  assert.match(says(node("a", { disk: "Diskless" }), { ...lagging, standby: true }, null), /^wait/);
});

// Breaks when a blank replica overwrites data, or two groups serve one volume.
Deno.test("a group with an added volume waits until all replicas are available under the same configuration", () => {
  const beside = (b: NodeFacts) => says(node("a", {}), b);
  assert.match(beside(node("b", BLANK, { alive: false })), /^wait .*b, which is unreachable/);
  assert.match(beside(node("b", BLANK, { sameConfig: false })), /^wait .*b has a different conf/);
  assert.match(beside(node("b", { replicaId: "" })), /^wait .*volume create logs/);
  assert.match(beside(node("b", { generation: "f".repeat(16) })), /^wait .*different data/);
});

// Breaks when a power loss lets the replica that missed writes overwrite the one that has them.
Deno.test("an added volume is served from the replica that continued alone if both have the same generation", () => {
  const unclean = { disk: "Consistent", unclean: true } as const;
  const alone = node("b", { ...unclean, aheadOf: ["e".repeat(16)] });
  assert.equal(says(node("a", { disk: "Outdated" }), node("b", unclean)), "wait b");
  assert.equal(says(node("a", unclean), alone), "wait b");
  assert.match(says(node("a", { aheadOf: [] }), alone), /^wait .*different data/);
});

// Breaks when the failure of the only complete replica lets the group start without its last writes.
Deno.test("an added volume is not served from a replica that is behind a failed or replaced disk", () => {
  const lead = { aheadOf: ["e".repeat(16)] };
  const waits = /^wait .*Every replica of volume logs that contains data is outdated/;
  const lagging = [{ disk: "Outdated" }, { disk: "Outdated", ...lead }, {
    disk: "UpToDate",
  }] as const;
  for (const disk of ["Diskless", "Inconsistent"] as const) {
    for (const own of lagging) {
      assert.match(says(node("a", own), node("b", { disk, ...lead })), waits);
    }
  }
  assert.match(says(node("a", { disk: "Outdated" }), node("b", BLANK)), waits);
  const standIn = { aheadOf: [] };
  assert.match(says(node("a", lead), node("b", { disk: "Diskless", ...standIn })), waits);
  // The failed disk had no writes of its own in these cases.
  assert.equal(says(node("a", standIn), node("b", { disk: "Diskless", ...lead })), "take a");
  assert.equal(says(node("a", {}), node("b", { disk: "Diskless" })), "take a");
});

// Breaks when a volume that is defined again overwrites what a service wrote without the cluster.
Deno.test("an added volume is not served beside a disk that was used outside bascule", () => {
  const used = node("b", { disk: "Inconsistent", changed: "it was mounted" });
  assert.match(says(node("a", {}), used), /^wait .*changed outside bascule/);
  // The administrator has adopted the data of a, which gives them a new generation.
  assert.equal(says(node("a", { generation: "f".repeat(16) }), used), "take a");
});
