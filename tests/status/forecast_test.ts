/** Compares the failover forecast with what happens in the simulator after each single failure. */
import assert from "node:assert/strict";
import { failuresOf } from "../../src/status/health/forecast.ts";
import { healthOf } from "../../src/status/health/health.ts";
import { Survey } from "../../src/status/health/survey.ts";
import type { ClusterHealth, SingleFailure, Verdict } from "../../src/status/health_types.ts";
import { longIf } from "../long.ts";
import { createStage, documentOf, perform } from "../scenarios/commands.ts";
import type { Stage } from "../scenarios/stage.ts";
import { testWith } from "../needs.ts";

/** A cluster in the language of the transcripts, the commands that degrade it, and its verdict. */
type World = readonly [cluster: string, history: string, verdict: Verdict, ...keys: string[]];

const THREE = "node1 node2 witness:witness";
const FENCING = "node1 node2 quorum=fencing";
const SURVIVOR = "node1 node2 quorum=survivor";

const STATES = [
  "power node2",
  "stop node2",
  "standby node2",
  "maintenance on",
  "disk node2 fails; write 1",
  "disk node1 fails; write 1",
  "cut node1 node2 link=replication; write 1",
  "services node2 fail; move web node2",
];

const WORLDS: readonly World[] = [
  ...[THREE, FENCING, SURVIVOR].flatMap((cluster): World[] => [
    [cluster, "", "OK"],
    [`${cluster} volume=none`, "", "OK"],
    [`${cluster} volume=none`, "power node2", "DEGRADED"],
    [`${cluster} links=2`, "cut node1 link=0", "DEGRADED"],
    ...STATES.map((history): World => [cluster, history, "DEGRADED"]),
  ]),
  [THREE, "power witness", "DEGRADED"],
  [THREE, "power node1", "DEGRADED"],
  [THREE, "power node2; write 1; run 3s; power witness", "DEGRADED"],
  [`${THREE} volume=none`, "power witness", "DEGRADED"],
  [`${THREE} volume=none`, "cut node1 witness", "DEGRADED"],
  [`${THREE} links=2`, "power witness; cut node1 node2 link=1", "DEGRADED"],
  [`${THREE} volumes=data,logs`, "disk node2 fails volume=logs; write 1 volume=logs", "DEGRADED"],
  ["node1 node2 node3 w1:witness w2:witness volume=none", "power node3", "DEGRADED"],
  [`${THREE} groups=app`, "", "OK", 'groups.app.together_with = ["web"]'],
  [
    `${THREE} groups=app`,
    "disk node2 fails; write 1",
    "DEGRADED",
    'groups.app.together_with = ["web"]',
  ],
  [`${THREE} volume=none groups=batch`, "", "OK", 'groups.batch.never_with = ["web"]'],
];

function build([cluster, history, , ...keys]: World): Stage {
  const stage = createStage(cluster.split(" "), keys);
  for (const line of ["boot", ...history.split("; "), "run 4s"]) if (line) perform(stage, line);
  return stage;
}

function inject(stage: Stage, { kind, node, name }: SingleFailure): void {
  const { links } = stage.config.nodes.find((each) => each.name === node)!;
  const link = links.findIndex(({ address }) => address === name);
  const commands = {
    node: `power ${node}`,
    disk: `disk ${node} fails volume=${name}`,
    link: `cut ${node} link=${link}`,
  };
  perform(stage, commands[kind]);
  // A disk fails only when it is used.
  for (const { name } of stage.config.volumes) perform(stage, `write 2 volume=${name}`);
  perform(stage, stage.config.cluster.quorum === "fencing" ? "run 12s" : "run 6s");
}

/** Whether the group's address answers, and each of its volumes completes a write. */
function serves(stage: Stage, group: string): boolean {
  const { resources } = stage.config.groups.find(({ name }) => name === group)!;
  const nodes = stage.machines.filter((each) => each.holdsAddress(group)).map(({ name }) => name);
  return nodes.length > 0 && resources.every((resource) => {
    if (resource.kind !== "volume") return true;
    stage.lines.shown = [];
    for (const node of nodes) perform(stage, `write 3 volume=${resource.volume} at=${node}`);
    return stage.lines.shown.some((line) => /write block 3 .*: done$/.test(line));
  });
}

/** Returns the forecast after checking that all nodes with the same view of the others share it. */
function forecast(stage: Stage, verdict: Verdict): readonly [Survey, ClusterHealth] {
  const [first, ...others] = stage.machines.filter(({ agent }) => agent !== null)
    .map((machine) => new Survey(documentOf(stage, machine)));
  const health = healthOf(first!.document);
  const ids = ({ problems }: ClusterHealth) => problems.map(({ id }) => id);
  assert.equal(health.verdict, verdict, ids(health).join());
  for (const { document, online } of others) {
    if (online.length !== first!.online.length || !first!.isOnline(document.node)) continue;
    assert.deepEqual(ids(healthOf(document)), ids(health), `the problems of ${document.node}`);
    assert.deepEqual(healthOf(document).failover, health.failover, document.node);
  }
  return [first!, health];
}

// Each world takes about half a second, so an ordinary run checks a sample from every quorum mode.
for (const [index, world] of WORLDS.entries()) {
  const [cluster, history, verdict, ...keys] = world;
  const name = `${[cluster, ...keys].join(", ")}: ${history || "healthy"}`;
  longIf(index % 5 !== 0, testWith())(`the forecast comes true in ${name}`, () => {
    const [survey, { failover }] = forecast(build(world), verdict);
    const failures = new Map(
      survey.document.groups.flatMap((group) => failuresOf(survey, group))
        .map((failure) => [JSON.stringify(failure), failure]),
    );
    const wrong = [...failures].flatMap(([key, failure]) => {
      const trial = build(world);
      inject(trial, failure);
      return failover.filter(({ group, stoppedBy }) =>
        serves(trial, group) === stoppedBy.some((each) => JSON.stringify(each) === key)
      ).map(({ group }) => `${group} after ${key}`);
    });
    assert.deepEqual(wrong, []);
  });
}
