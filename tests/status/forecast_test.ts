/** Compares the failover forecast with what happens in the simulator after each single failure. */
import assert from "node:assert/strict";
import { failuresOf } from "../../src/status/health/forecast.ts";
import { healthOf } from "../../src/status/health/health.ts";
import { Survey } from "../../src/status/health/survey.ts";
import type { ClusterHealth, SingleFailure, Verdict } from "../../src/status/health_types.ts";
import { longIf } from "../long.ts";
import { documentOf, perform } from "../scenarios/commands.ts";
import type { Stage } from "../scenarios/stage.ts";
import { testWith } from "../needs.ts";
import { build, serves, WORLDS } from "./forecast_worlds.ts";

function inject(stage: Stage, { kind, node, name }: SingleFailure): void {
  const { links } = stage.config.nodes.find((each) => each.name === node)!;
  const link = links.findIndex(({ address }) => address === name);
  const commands = {
    node: `power ${node}`,
    disk: `disk ${node} fails volume=${name}`,
    link: `cut ${node} link=${link}`,
  };
  // A failover to a last resort succeeds only if the cause of its ban has ended.
  for (const { name } of stage.machines) perform(stage, `services ${name} work`);
  perform(stage, commands[kind]);
  // A disk fails only when it is used.
  for (const { name } of stage.config.volumes) perform(stage, `write 2 volume=${name}`);
  perform(stage, stage.config.cluster.quorum === "fencing" ? "run 12s" : "run 6s");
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
