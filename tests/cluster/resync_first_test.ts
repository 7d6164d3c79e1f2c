/**
 * Tests the decisions for a group with two volumes when no eligible node has the newest data of
 * both.
 */
import assert from "node:assert/strict";
import { decide } from "../../src/cluster/ownership/decide.ts";
import type { NodeFacts, OwnershipInput } from "../../src/cluster/ownership/input.ts";
import type { GroupRecord } from "../../src/protocol/messages.ts";
import { makeConfig } from "./configs.ts";
import { factsAbout, GENERATION, healthOf, STABLE } from "./decisions.ts";

const CONFIG = makeConfig();
const [DATA] = CONFIG.volumes;
const LOGS = { ...DATA!, name: "logs" };

const health = healthOf;

function facts(node: string, change: Partial<NodeFacts> = {}): NodeFacts {
  const replicas = node === "w"
    ? {}
    : { data: health(`${node}-data`), logs: health(`${node}-logs`) };
  return factsAbout(node, { incarnation: 2, replicas, ...change });
}

/** Returns a record in which only a is in sync for volume data, and only b for volume logs. */
function record(change: Partial<GroupRecord> = {}): GroupRecord {
  const generation = GENERATION;
  return {
    version: 9,
    epoch: 3,
    owner: { node: "a", incarnation: 1 },
    volumes: {
      data: { generation, upToDate: ["a-data"] },
      logs: { generation, upToDate: ["b-logs"] },
    },
    ...change,
  };
}

/** Returns the input on node a, whose previous agent process owned the group. */
function input(change: Partial<OwnershipInput> = {}): OwnershipInput {
  return {
    group: CONFIG.groups[0]!,
    volumes: [DATA!, LOGS],
    self: { node: "a", incarnation: 2 },
    nodes: [facts("a"), facts("b"), facts("w")],
    record: record(),
    ...STABLE,
    ...change,
  };
}

function says(change: Partial<OwnershipInput>): string {
  const { action, to, leaves = {}, why } = decide(input(change));
  assert.ok(why.text.length > 10);
  const left = Object.entries(leaves).map(([volume, replica]) => `${volume}=${replica}`);
  return [action, why.rule, to ?? "-", ...left].join(" ");
}

/** Overrides the input so that the delay before a take for a resync has passed. */
const LASTS = { waitedFor: 1000 };

Deno.test("the last owner takes the group for a resync first, and the other node only after a longer delay", () => {
  assert.equal(says({}), "wait resync-first-soon a", "the situation may be transient");
  assert.equal(says(LASTS), "take resync-first a logs=b-logs");
  const { why } = decide(input(LASTS));
  assert.match(why.text, /a is resyncing data to b, which has the other volumes/);
  const b = { self: { node: "b", incarnation: 2 } };
  assert.equal(says({ ...b, ...LASTS }), "wait after-you a");
  assert.equal(says({ ...b, waitedFor: 1400 }), "take resync-first b data=a-data");
});

Deno.test("no node takes the group for a resync until all of its replicas have reported", () => {
  // Breaks when a restarted node gives up some of its volumes only because another volume opened
  // first.
  const early = facts("a", { replicas: { data: health("a-data") } });
  assert.equal(says({ ...LASTS, nodes: [early, facts("b")] }), "wait no-candidate -");
  const unread = facts("a", { replicas: { data: health("a-data"), logs: health("") } });
  assert.equal(says({ ...LASTS, nodes: [unread, facts("b")] }), "wait no-candidate -");
  const go = [{ ...DATA!, afterPowerLoss: "go" as const }, LOGS];
  assert.equal(says({ ...LASTS, volumes: go, initdeadPassed: false }), "wait no-candidate -");
  assert.equal(says({ ...LASTS, volumes: go }), "take resync-first a logs=b-logs");
});

Deno.test("a node with the newest data of all volumes takes the group normally", () => {
  const both = record({
    volumes: {
      ...record().volumes,
      logs: { generation: GENERATION, upToDate: ["a-logs"] },
    },
  });
  assert.equal(says({ record: both }), "take take a");
});

Deno.test("no node takes the group for a resync that would not let any node run it", () => {
  const b = (change: Partial<NodeFacts>) => ({ nodes: [facts("a"), facts("b", change)] });
  const logs = health("b-logs");
  assert.equal(says(b({ alive: false })), "wait no-candidate -", "the node with logs is down");
  assert.equal(says(b({ standby: true })), "wait other-takes b", "b resyncs logs to a");
  assert.equal(
    says(b({ replicas: { data: health("b-data"), logs: health("another") } })),
    "wait no-candidate -",
    "the disk of logs was replaced",
  );
  // Node b has no disk for a resync of data, but a can still receive logs.
  const noDisk = { data: health("b-data", { disk: "Diskless" }), logs };
  assert.equal(says({ ...b({ replicas: noDisk }), ...LASTS }), "wait other-takes b");
  const noLogs = facts("a", {
    replicas: { data: health("a-data"), logs: health("a-logs", { disk: "Diskless" }) },
  });
  assert.equal(
    says({ nodes: [noLogs, facts("b", { replicas: noDisk })] }),
    "wait no-candidate -",
  );
});

Deno.test("the source of a resync releases the group once the target has all data or cannot receive it", () => {
  const owner = {
    serving: true,
    part: ["data"],
    record: record({ owner: { node: "a", incarnation: 2 } }),
  };
  assert.equal(says(owner), "none resync-first -");
  const { volumes } = owner.record;
  const grown = {
    ...owner.record,
    volumes: { ...volumes, data: { ...volumes["data"]!, upToDate: ["a-data", "b-data"] } },
  };
  assert.equal(says({ ...owner, record: grown }), "release resynced b");
  assert.equal(
    says({ ...owner, nodes: [facts("a"), facts("b", { alive: false })] }),
    "none resync-first -",
  );
  const noDisk = { data: health("b-data", { disk: "Diskless" }), logs: health("b-logs") };
  assert.equal(
    says({ ...owner, nodes: [facts("a"), facts("b", { replicas: noDisk })] }),
    "release resync-first-ends -",
    "a resync from b may still help",
  );
});

Deno.test("a node that is banned or in standby mode resyncs its data to a node that can run the group", () => {
  const alone = record({
    owner: null,
    volumes: {
      data: { generation: GENERATION, upToDate: ["a-data"] },
      logs: { generation: GENERATION, upToDate: ["a-logs"] },
    },
  });
  const barred = { failed: { reason: "no such program", count: 1, againIn: 5000 } };
  const of = (a: Partial<NodeFacts>, b: Partial<NodeFacts> = {}) =>
    says({ ...LASTS, record: alone, nodes: [facts("a", a), facts("b", b)] });
  assert.equal(of(barred), "take resync-first a");
  assert.equal(of({ standby: true }), "take resync-first a");
  assert.equal(of(barred, { alive: false }), "wait no-candidate -", "the target is down");
  assert.equal(of(barred, barred), "wait no-candidate -", "the target is banned too");
  const left = { failed: { reason: "it did not stop in order", count: 1 } };
  assert.equal(of(left), "wait no-candidate -", "leftover resources may write");
  const released = { failed: { ...left.failed, released: true } };
  assert.equal(of(released), "take resync-first a", "Secondary volumes cannot be written");
  assert.equal(
    of({ unfit: "no watchdog" }),
    "take resync-first a",
    "a resync needs no watchdog",
  );

  const owner = {
    serving: true,
    part: ["data", "logs"],
    record: { ...alone, owner: { node: "a", incarnation: 2 } },
  };
  assert.equal(says({ ...owner, nodes: [facts("a", barred), facts("b")] }), "none resync-first -");
  assert.equal(
    says({ ...owner, nodes: [facts("a"), facts("b", { alive: false })] }),
    "release resync-first-ends a",
    "it may run the group again, and nobody else can",
  );
});
