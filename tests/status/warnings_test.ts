import assert from "node:assert/strict";
import type { StatusDocument } from "../../src/status/types.ts";
import { groupHealth, nodeHealth, syncHealth } from "../../src/status/web/health.ts";
import { warningsOf } from "../../src/status/warnings.ts";
import { DOCUMENT } from "./fixtures.ts";

const [web] = DOCUMENT.groups;
const [data] = DOCUMENT.volumes;

/** Nothing to look at. */
const WELL: StatusDocument = {
  ...DOCUMENT,
  nodes: DOCUMENT.nodes.map((node) => ({
    ...node,
    state: "online",
    links: node.links.map((link) => ({ ...link, up: true })),
  })),
  groups: [{ ...web!, resources: web!.resources.map((one) => ({ ...one, state: "running" })) }],
  volumes: [{
    ...data!,
    connection: "Connected",
    peers: [{ node: "node2", disk: "UpToDate", outOfSyncBytes: 0 }],
    upToDate: ["node1", "node2"],
  }],
};

const told = (document: Partial<StatusDocument>) =>
  warningsOf({ ...WELL, ...document }).map(({ level, text }) => `${level} ${text}`);

Deno.test("a cluster that is well has nothing to say", () => {
  assert.deepEqual(told({}), []);
  assert.deepEqual(nodeHealth(WELL), { well: true, text: "node1 is healthy (2 of 3 votes)" });
  assert.equal(syncHealth(WELL.volumes, "node1").well, true);
  assert.equal(groupHealth(WELL.groups[0]!, "node1").well, true);
});

Deno.test("the worst is said first, and a node's death once", () => {
  const [a, b, w] = WELL.nodes;
  const lost = { ...WELL.volumes[0]!, connection: "Connecting" as const, upToDate: ["node1"] };
  const peers = [{ ...lost.peers[0]!, why: "nothing was heard for 4000 ms" }];
  assert.deepEqual(
    told({
      quorum: { ...WELL.quorum, have: false, votes: 1 },
      nodes: [a!, { ...b!, state: "offline" }, w!],
      volumes: [{ ...lost, peers }],
    }),
    [
      "error NO QUORUM: node1 has 1 of 3 votes and cannot take over any group",
      "warning To regain quorum, restore the unreachable nodes. If they are permanently " +
      'lost and powered off, run "bascule quorum force" on node1',
      "warning node2 is offline",
      "warning Volume data is degraded: the replica on node2 is out of sync. Only node1 " +
      "has all writes",
    ],
  );
});

Deno.test("another key and a state directory in trouble are named", () => {
  assert.deepEqual(told({ otherKey: true, stateDirectory: "the disk of /s IS FULL" }), [
    "error the disk of /s IS FULL",
    "warning HEARTBEAT AUTHENTICATION FAILED: a node uses a different key from node1, so " +
    "node1 ignores its heartbeats. Copy the cluster's key file to the node that has the " +
    "wrong key, and restart the agent on that node",
  ]);
  const nodes = WELL.nodes.map((node, index) =>
    index === 1 ? { ...node, state: "offline" as const } : node
  );
  const removedKeys = [{ node: "x", key: 1, refused: true }, { node: "y", key: 1, refused: false }];
  assert.match(told({ removedKeys }).join("\n"), /x IS REFUSED .*\n.*y STILL USES KEY 1/);
  assert.ok(told({ otherKey: true, nodes }).some((text) => text.includes("(probably node2)")));
});

Deno.test("the split-brain warning names the peer even while it is offline", () => {
  const side = { dirtyBlocks: 1, lastWrite: 0, primarySince: 0 };
  const split = { reason: "both were written", blocks: 2, own: side, peer: side };
  const nodes = WELL.nodes.map((node) =>
    node.name === "node2" ? { ...node, state: "offline" as const } : node
  );
  const [first] = told({ nodes, volumes: [{ ...WELL.volumes[0]!, role: "Primary", split }] });
  assert.match(first!, /DESTROY the changes on node2, run on node2: "bascule volume discard data"/);
});

Deno.test("a condition that is intended or resolves automatically is only a note", () => {
  const [a, b, w] = WELL.nodes;
  const document = {
    ...WELL,
    volumes: DOCUMENT.volumes,
    nodes: [a!, { ...b!, state: "standby" as const }, w!],
  };
  assert.deepEqual(warningsOf(document).map(({ level }) => level), ["note", "note"]);
  assert.equal(nodeHealth(document).well, true);
  assert.equal(syncHealth(document.volumes, "node1").well, false);
});

Deno.test("a group is well on the one node that runs all of it", () => {
  const group = WELL.groups[0]!;
  const [first, ...rest] = group.resources;
  for (
    const [other, node, why] of [
      [group, "node2", "web is running on node1, not on node2"],
      [{ ...group, state: "frozen" }, "node1", "web is frozen on node1"],
      [
        { ...group, owner: null, state: "stopped" },
        "node1",
        "web is stopped",
      ],
      [
        { ...group, resources: [{ ...first!, state: "failed" }, ...rest] },
        "node1",
        "web is active on node1, but the state of volume:data is failed",
      ],
    ] as const
  ) assert.deepEqual(groupHealth(other, node), { well: false, text: why });
});

Deno.test("a witness knows of replicas what the record says", () => {
  const seen = {
    ...WELL.volumes[0]!,
    role: "Unknown" as const,
    disk: "Diskless" as const,
    connection: "StandAlone" as const,
    peers: ["node1", "node2"].map((node) => ({
      node,
      disk: "UpToDate",
      outOfSyncBytes: 0,
    })),
  };
  assert.deepEqual(told({ node: "witness", volumes: [seen] }), []);
  assert.equal(syncHealth([seen], "witness").well, true);
  assert.match(
    syncHealth([{ ...seen, upToDate: ["node1"] }], "witness").text,
    /node2 is out of sync/,
  );
});
