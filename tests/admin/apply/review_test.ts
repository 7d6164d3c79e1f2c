/** `bascule apply` judges a whole run against what the cluster has had. */
import assert from "node:assert/strict";
import type { HostFacts } from "../../../src/admin/apply/facts.ts";
import { reviewOf } from "../../../src/admin/apply/plan/review.ts";
import { type Choices, Situation } from "../../../src/admin/apply/plan/situation.ts";
import { planLines } from "../../../src/cli/apply/plan_text.ts";
import { configOf } from "../../config/sample.ts";
import { Model } from "./model.ts";

const SAFE = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
resources = ["volume:data", "mount:/srv", "ip:192.0.2.3/24"]
[volumes.data]
size = "1GiB"
replicas.a = { disk = "/dev/a", address = "192.0.2.1:7788" }
replicas.b = { disk = "/dev/b", address = "192.0.2.2:7788" }
`;
const OPEN = `${SAFE}export = "tcp://127.0.0.1:10809"\n`;

async function isRefused(
  running: string | null,
  choices: Partial<Choices> = {},
  facts: Partial<HostFacts> = {},
): Promise<boolean> {
  const [model, target] = [new Model(), { config: configOf(OPEN), text: OPEN }];
  for (const host of Object.values(model.hosts)) Object.assign(host, { running, file: running });
  const hosts = (await model.survey(target)).hosts.map((host) => ({ ...host, ...facts }));
  const all = { self: "a", adopt: new Map(), ignoreChecks: true, ...choices };
  return reviewOf(new Situation(target, { hosts, leaving: [] }, all)).refusals.length > 0;
}

// Breaks when a recovery, or a cluster that was set up by hand, is refused for a setting that it has had.
Deno.test("apply refuses a hazard only if it is new, and never in a recovery", async () => {
  assert.ok(await isRefused(null), "a new cluster");
  assert.ok(await isRefused(SAFE, { overwrite: true }), "a running cluster");
  assert.ok(!await isRefused(OPEN), "a cluster that runs the file");
  assert.ok(!await isRefused(null, {}, { hasVoted: true }), "a stopped cluster without revisions");
  assert.ok(!await isRefused(null, { restore: true }), "a restore");
  for (const provenance of [{ undoes: 2 }, { returnsTo: 1 }]) {
    assert.ok(!await isRefused(SAFE, { provenance }), "a return");
  }
  const adopt = new Map([["data", "a"]]);
  const copies = [{ volume: "data", kind: "backup", found: "1 backup", failure: null }] as const;
  assert.ok(!await isRefused(null, { adopt }, { copies }), "a backup that was restored by hand");
  assert.ok(await isRefused(null, { adopt }), "the adoption of other data");
  assert.ok(await isRefused(null, { empty: ["data"] }, { copies }), "an empty volume");
});

// Breaks when the verdict does not reach the plan, or when every run repeats the old warnings.
Deno.test("only the first plan has the advice and the warnings of an unchanged setting", async () => {
  const model = new Model();
  model.hosts.a!.file = OPEN;
  assert.match((await model.apply("a", true)).obstacles.join(), /anonymous = true/);
  model.hosts.a!.file = SAFE;
  const first = await model.apply("a");
  assert.match(planLines(first).join("\n"), /^Warning: nodes.a: with only one link/m);
  assert.match(first.advice!.join("\n"), /No alerts[^]*\[volumes.data.backup\]/);
  model.hosts.a!.file = SAFE.replace("1GiB", "2GiB");
  const { warnings, advice } = await model.apply("a", true);
  assert.deepEqual([warnings, advice], [[], undefined]);
});
