/** Compares the forecast for a command with what the command does in the simulator. */
import assert from "node:assert/strict";
import { type Intervention, outagesOf } from "../../src/status/health/command_forecast.ts";
import { afterResyncs } from "../../src/status/lagging_replicas.ts";
import { longIf } from "../long.ts";
import { testWith } from "../needs.ts";
import { createStage, documentOf, perform } from "../scenarios/commands.ts";
import { group, volume } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";
import { build, serves, THREE, type World, WORLDS } from "./forecast_worlds.ts";

/** Returns the groups for which an outage was forecast. */
function assertComesTrue(world: World, commands: readonly (readonly [string, Intervention])[]) {
  const stage = build(world);
  const machine = stage.machines.find(({ agent }) => agent !== null)!;
  const document = documentOf(stage, machine);
  const running = document.groups.filter(({ state }) => state === "running");
  const wrong = commands.flatMap(([line, command]) => {
    const trial = build(world);
    if (command.type === "shutdown" && trial.machine(command.node).agent === null) return [];
    // Without quorum, the command fails in any case.
    if (command.type === "standby" && !document.quorum.have) return [];
    for (const each of [line, "run 15s"]) perform(trial, each);
    const forecast = outagesOf(document, command).map(({ group }) => group);
    return running.filter(({ name }) => serves(trial, name) === forecast.includes(name))
      .map(({ name }) => `${name} after ${line}, with the forecast [${forecast}]`);
  });
  assert.deepEqual(wrong, []);
  return commands.flatMap(([, command]) => outagesOf(document, command)).map(({ group }) => group);
}

// Breaks when a command stops a group unannounced, or is refused although it is harmless.
for (const [index, world] of WORLDS.entries()) {
  const [cluster, history, , ...keys] = world;
  const name = `${[cluster, ...keys].join(", ")}: ${history || "healthy"}`;
  longIf(index % 16 !== 4, testWith())(`standby and shutdown do as forecast in ${name}`, () => {
    const nodes = build(world).machines.map(({ name }) => name);
    assertComesTrue(
      world,
      nodes.flatMap((node) => [
        [`standby ${node} force`, { type: "standby", node }] as const,
        [`stop ${node}`, { type: "shutdown", node }] as const,
      ]),
    );
  });
}

Deno.test("the end of maintenance mode does as forecast", () => {
  const outages = ["; standby node1", "; standby node1; standby node2"].map((more) =>
    assertComesTrue([THREE, `maintenance on${more}`, "DEGRADED"], [
      ["maintenance off", { type: "maintenance-off" }],
    ])
  );
  assert.deepEqual(outages, [[], ["web"]]);
});

Deno.test("a start that displaces another group does as forecast", () => {
  const cluster = `${THREE} volume=none groups=batch`;
  const outages = ["", "; standby node2"].map((more) =>
    assertComesTrue(
      [cluster, `stop-group web; run 2s${more}`, "DEGRADED", 'groups.batch.never_with = ["web"]'],
      [["start-group web", { type: "start", group: "web" }]],
    )
  );
  assert.deepEqual(outages, [[], ["batch"]]);
});

const withObjection = (node: string, code: "replica" | "standby") =>
  HEALTHY.groups[0]!.candidates!.map((each) =>
    each.node === node ? { ...each, against: `has ${code}`, objection: { code } } : each
  );

Deno.test("the end of a resync removes only the outage that the lagging replica causes", () => {
  for (const [code, later] of [["replica", 0], ["standby", 1]] as const) {
    const document = {
      ...HEALTHY,
      ...group({ candidates: withObjection("node2", code) }),
      ...volume({ upToDate: ["node1"] }),
    };
    const counts = [document, afterResyncs(document)]
      .map((each) => outagesOf(each, { type: "standby", node: "node1" }).length);
    assert.deepEqual(counts, [1, later]);
  }
});

Deno.test("fencing an unreachable node is no outage, even if its fence device has failed a check", () => {
  // Breaks when the command that would end an outage is refused as its cause.
  const outages = (state: "online" | "offline") => {
    const findings = [{ code: "fence-unavailable", name: "node1", detail: "" }];
    const nodes = HEALTHY.nodes.map((node) =>
      node.name === "node1" ? { ...node, state } : { ...node, findings }
    );
    const document = { ...HEALTHY, ...group({ requiresFence: true }), node: "witness", nodes };
    return outagesOf(document, { type: "fence", node: "node1" }).length;
  };
  assert.deepEqual([outages("online"), outages("offline")], [1, 0]);
});

Deno.test("standby mode is harmless for a voter whose shutdown would cost the quorum", () => {
  const stage = build([`${THREE} volume=none`, "stop witness; run 2s", "DEGRADED"]);
  const document = documentOf(stage, stage.machine("node2"));
  const counts = (["standby", "shutdown"] as const)
    .map((type) => outagesOf(document, { type, node: "node2" }).length);
  assert.deepEqual(counts, [0, 1]);
});

Deno.test("a disconnection strands only a group that reads from a peer which cannot take it", () => {
  const outages = (upToDate: string[], candidates = HEALTHY.groups[0]!.candidates!) =>
    outagesOf({ ...HEALTHY, ...group({ candidates }), ...volume({ upToDate }) }, {
      type: "disconnect",
      volume: "data",
    }).length;
  const resting = withObjection("node2", "standby");
  assert.deepEqual(
    [outages(["node1", "node2"], resting), outages(["node2"]), outages(["node2"], resting)],
    [0, 0, 1],
  );
});

Deno.test("a push is an outage if its candidates or constraints leave a running group no node", () => {
  const cluster = `${THREE} volume=none groups=batch`;
  const stranded = (history: string, ...changes: string[]) => {
    const stage = build([cluster, history, "OK"]);
    return changes.map((key) => {
      const { config } = createStage(cluster.split(" "), key.split("; "));
      return outagesOf(documentOf(stage, stage.machine("node1")), { type: "push", config })
        .map(({ group }) => group).join();
    });
  };
  const changes = [
    'groups.batch.never_with = ["web"]',
    'groups.batch.together_with = ["web"]',
    'groups.batch.nodes = ["node2"]; groups.batch.prefer = ["node2"]',
  ];
  assert.deepEqual(stranded("", ...changes), ["", "", ""]);
  assert.deepEqual(stranded("standby node2", ...changes), ["batch", "", "batch"]);
  assert.deepEqual(stranded("standby node2; stop-group batch", ...changes), ["", "", ""]);
});
