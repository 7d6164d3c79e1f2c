/** `bascule apply` refuses to add `IPsrcaddr`, but does not hinder a cluster that has it. */
import assert from "node:assert/strict";
import type { HostFacts } from "../../../src/admin/apply/facts.ts";
import { makePlan } from "../../../src/admin/apply/plan/plan.ts";
import type { Choices } from "../../../src/admin/apply/plan/situation.ts";
import { configOf } from "../../config/sample.ts";
import { Model } from "./model.ts";

const PLAIN = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
resources = ["volume:data", "ip:192.0.2.3/24"]
[volumes.data]
size = "1GiB"
replicas.a = { disk = "/dev/a", address = "192.0.2.1:7788" }
replicas.b = { disk = "/dev/b", address = "192.0.2.2:7788" }
`;

/** Whether the plan for `text` is refused because of the agent, while the cluster runs `running`. */
async function isRefused(
  text: string,
  running: string | null,
  choices: Partial<Choices> = {},
  facts: Partial<HostFacts> = {},
): Promise<boolean> {
  const [model, target] = [new Model(), { config: configOf(text), text }];
  for (const host of Object.values(model.hosts)) Object.assign(host, { running, file: running });
  const hosts = (await model.survey(target)).hosts.map((host) => ({ ...host, ...facts }));
  const all = { self: "a", adopt: new Map(), ignoreChecks: true, ...choices };
  const { obstacles, steps } = makePlan(target, { hosts, leaving: [] }, all);
  assert.notDeepEqual(steps, []);
  return obstacles.some((text) => /IPsrcaddr.* cannot be added.*kind = "route"/.test(text));
}

for (const resource of ["ocf:heartbeat:IPsrcaddr", "heartbeat:IPsrcaddr::192.0.2.3"]) {
  Deno.test(`apply refuses ${resource} only if it is new`, async () => {
    const text = PLAIN.replace('/24"', `/24", "${resource}"`);
    assert.ok(await isRefused(text, null), "a new cluster");
    assert.ok(await isRefused(text, PLAIN), "a running cluster");
    assert.ok(!await isRefused(text.replace("1GiB", "2GiB"), text), "another edit");
    assert.ok(!await isRefused(text, null, { restore: true }), "a restore");
    for (const provenance of [{ undoes: 2 }, { returnsTo: 1 }]) {
      assert.ok(!await isRefused(text, PLAIN, { provenance }), "a return");
    }
    const stopped = (...texts: string[]) => ({
      hasVoted: true,
      revisions: texts.map((text) => (
        { number: 1, time: 0, hash: configOf(text).hash, text, isApplied: true, files: [] }
      )),
    });
    assert.ok(await isRefused(text, null, {}, stopped(PLAIN)), "a stopped cluster without it");
    assert.ok(!await isRefused(text, null, {}, stopped(text)), "a stopped cluster with it");
    assert.ok(!await isRefused(text, null, {}, stopped()), "a cluster without revisions");
  });
}
