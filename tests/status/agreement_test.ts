/** All commands judge a simulated cluster alike, because they ask one forecast. */
import assert from "node:assert/strict";
import type { HostFacts } from "../../src/admin/apply/facts.ts";
import { makePlan } from "../../src/admin/apply/plan/plan.ts";
import { drillBlockers } from "../../src/status/health/drill_checks.ts";
import { obstacles } from "../../src/admin/update/plan.ts";
import { refusalOf } from "../../src/agent/outage_guard.ts";
import { parseConfig } from "../../src/config/parse.ts";
import { healthOf } from "../../src/status/health/health.ts";
import type { NodeStatus, StatusDocument } from "../../src/status/types.ts";
import { documentOf, perform } from "../scenarios/commands.ts";
import { configurationText } from "../scenarios/configuration.ts";
import { build, THREE, type World } from "./forecast_worlds.ts";

type Change = (document: StatusDocument) => StatusDocument;
const PLAIN = `${THREE} volume=none`;
const TO_NODE2 = ['groups.web.nodes = ["node2"]', 'groups.web.prefer = ["node2"]'];
const HARMLESS = ['groups.web.failure_timeout = "1h"'];

function targetOf([cluster, , , ...keys]: World, edit: readonly string[] = []) {
  const text = configurationText(cluster.split(" "), [...keys, ...edit]);
  return { text, config: parseConfig(text, "bascule.toml").config! };
}

/** Plans an edit, on hosts that have everything that the present configuration needs. */
function planOf(world: World, document: StatusDocument, edit: readonly string[]) {
  const { text, config } = targetOf(world);
  const replicas = config.volumes.map(({ name: volume, size }) => ({
    volume,
    needsStore: false,
    unformattable: null,
    unadoptable: null,
    disk: { holds: "replica", use: "served", size, isBlank: false } as const,
  }));
  const hosts = document.nodes.filter(({ state }) => state !== "offline").map((
    { name: node, role },
  ): HostFacts => ({
    ...{ revisions: [], fileHash: null, digests: {}, copies: [] },
    ...{ originals: [], openCopies: [], needsGates: false },
    ...{ node, hasProgram: true, service: "installed", unstartable: null, hasVoted: true },
    ...{ remembers: [], texts: [text], history: [config.hash], pending: null, files: [] },
    ...{ missingMountPoints: [], filledMountPoints: [], services: [], strays: [], findings: [] },
    status: document,
    replicas: role === "witness" ? [] : replicas,
  }));
  const choices = { self: "node1", adopt: new Map(), ignoreChecks: false };
  return makePlan(targetOf(world, edit), { hosts, leaving: [] }, choices);
}

/** Whether the core itself carries out a move, after the agent has let it pass. */
function coreMoves(world: World): boolean {
  const stage = build(world);
  for (const line of ["move web node2 at=node1", "run 5s"]) perform(stage, line);
  return stage.answersAt("web") === "node2";
}

/** For each command, whether it would trust node2 with the group. */
function answers(world: World, change: Change = (it) => it, isKnownToCore = true) {
  const stage = build(world);
  const document = change(documentOf(stage, stage.machine("node1")));
  const standby = refusalOf(document, { type: "standby", node: "node1" }) === null;
  const move = refusalOf(document, { type: "move", group: "web", to: "node2" }) === null;
  return {
    health: healthOf(document).failover[0]!.ready,
    outlook: planOf(world, document, HARMLESS).outlook[0]!.failsOverTo === "node2",
    ...(isKnownToCore && { move: move && coreMoves(world) }),
    standby,
    // The replicas of a volume determine the nodes of its group, so only other groups have this edit.
    ...(document.volumes.length === 0 && editAnswers(world, document)),
    update: standby && obstacles(document, null).length === 0,
    drill: drillBlockers(document, document.groups[0]!).length === 0,
  };
}

function editAnswers(world: World, document: StatusDocument) {
  const { config } = targetOf(world, TO_NODE2);
  return {
    push: refusalOf(document, { type: "push", config }) === null,
    apply: !planOf(world, document, TO_NODE2).obstacles.some((it) => /stay down/.test(it)),
  };
}

function assertAll(found: Record<string, boolean>, expected: boolean, but: string[] = []): void {
  const others = Object.keys(found).filter((command) => found[command] !== expected);
  assert.deepEqual(others, but);
}

const onNode2 = (more: Partial<NodeStatus>): Change => (document) => ({
  ...document,
  nodes: document.nodes.map((node) => node.name === "node2" ? { ...node, ...more } : node),
});

for (const cluster of [THREE, "node1 node2 quorum=fencing", "node1 node2 quorum=survivor"]) {
  Deno.test(`all commands trust the passive node of the healthy cluster ${cluster}`, () => {
    for (const each of [cluster, `${cluster} volume=none`]) {
      assertAll(answers([each, "", "OK"]), true);
    }
  });
}

for (
  const history of [
    "power node2",
    "stop node2",
    "standby node2",
    "disk node2 fails; write 1",
  ]
) {
  Deno.test(`no command trusts the passive node after: ${history}`, () => {
    for (const cluster of history.startsWith("disk") ? [THREE] : [THREE, PLAIN]) {
      assertAll(answers([cluster, history, "DEGRADED"]), false);
    }
  });
}

Deno.test("no command moves a group to a banned node, although a failover would", () => {
  for (const cluster of [THREE, PLAIN]) {
    const found = answers([cluster, "services node2 fail; move web node2", "DEGRADED"]);
    assertAll(found, false, ["health", "outlook"]);
  }
});

Deno.test("no command trusts a node that clients cannot reach", () => {
  // Breaks when apply stops a working group for a move that the other commands refuse.
  const interfaceFaults = [
    { name: "eth0", fault: "no-carrier", links: [], groups: ["web"] } as const,
  ];
  // The core refuses this move itself, which tests/cluster/client_network_test.ts shows.
  assertAll(answers([PLAIN, "", "OK"], onNode2({ interfaceFaults }), false), false);
});

Deno.test("no command trusts a node that lacks a program of the service", () => {
  const sides = [{ node: "node1", value: "1" }, { node: "node2", value: "missing" }];
  const differences = [{ kind: "program", name: "/usr/bin/web", sides } as const];
  const comparison = [{ group: "web", nodes: ["node1", "node2"], differences, gaps: [] }];
  assertAll(answers([PLAIN, "", "OK"], (document) => ({ ...document, comparison })), false);
});

Deno.test("a missing prerequisite is excused only by the commands that test it again", () => {
  const change: Change = (document) => ({
    ...document,
    groups: document.groups.map((group) => ({ ...group, unready: { node2: "no program" } })),
  });
  assertAll(answers([PLAIN, "", "OK"], change), false, ["move", "standby", "drill"]);
});

Deno.test("without the witness, a planned move is possible although a failover is not", () => {
  const found = answers([PLAIN, "power witness", "DEGRADED"]);
  assertAll(found, true, ["health", "outlook", "update", "drill"]);
});

Deno.test("an edit is not refused for an objection to the settings that it replaces", () => {
  const world: World = [PLAIN, "", "OK"];
  const stage = build(world);
  const interfaceFaults = [
    { name: "eth0", fault: "no-carrier", links: [], groups: ["web"] } as const,
  ];
  const present = documentOf(stage, stage.machine("node1"));
  const document = { ...present, nodes: present.nodes.map((it) => ({ ...it, interfaceFaults })) };
  const outlooks = ['"ip:192.0.2.7/24"', '"ip:130.66.201.3/24"'].map((address) => {
    const plan = planOf(world, document, [`groups.web.resources = [${address}]`]);
    assert.deepEqual(plan.obstacles, []);
    return [plan.outlook[0]!.node, plan.outlook[0]!.failsOverTo];
  });
  assert.deepEqual(outlooks, [["node1", "node2"], ["node1", null]]);
});
