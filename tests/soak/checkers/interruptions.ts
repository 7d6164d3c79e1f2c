/** Checks that `bascule apply` interrupts only the services in its plan, even if it is killed. */
import assert from "node:assert/strict";
import { parseConfig } from "../../../src/config/parse.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { killScript, type Result } from "../../admin/apply/site.ts";
import { EDITS } from "../features/edits.ts";
import * as toml from "../features/toml.ts";
import { textOf } from "../files.ts";
import type { Machine } from "../machine.ts";
import { observe, serviceProcesses, unplanned } from "../observation.ts";
import type { Change } from "../plan.ts";
import type { Site } from "../site.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes } from "../waiting.ts";
import { isHealthy } from "./remedies.ts";

async function apply(site: Site, machine: Machine, option: string): Promise<Result> {
  const { repair, failover } = site.limits;
  const line = `bascule apply --json --no-drill --timeout ${failover}ms ${option}`;
  const { code, stdout, stderr } = await site.run(machine, line, repair);
  assert.equal(code, option === "--dry-run" ? 5 : 0, `${machine.name}$ ${line}: ${stderr}`);
  return { ...JSON.parse(stdout), code };
}

/** Kills the command at a step, and waits until its sessions have released their locks. */
async function killAt(site: Site, machine: Machine, step: string, delay: number): Promise<void> {
  const log = `${site.directory}/apply.log`;
  const script = killScript(`${step}]`, log, delay);
  const { code } = await site.run(machine, `set -e; ${script}`, site.limits.repair);
  assert.equal(code, 0, `apply did not reach step ${step}: ${textOf(log)}`);
  for (const each of site.machines) await site.run(each, `flock ${site.directory}/etc true`);
}

/** A command that did nothing would interrupt nothing, so the edit must also have taken effect. */
function assertApplied(site: Site, text: string): void {
  const { hash, groups } = parseConfig(text, site.machines[0]!.node.file).config!;
  for (const { name, status } of site.machines) {
    assert.equal(status?.config?.running, hash, `${name} does not run the edited configuration`);
  }
  assert.deepEqual(
    serviceProcesses(site).filter(({ runs }) => runs).map(({ resource }) => resource).sort(),
    groups.flatMap(({ resources }) => resources.map(({ id }) => id))
      .filter((id) => /^(process|command):/.test(id)).sort(),
  );
}

async function awaitService(site: Site): Promise<void> {
  const since = Date.now();
  const isServed = await becomes(site.limits.failover, () => isHealthy(site, since));
  assert.ok(isServed, "the cluster is not healthy after the change");
}

/** Edits the file of a healthy cluster, kills the command, and runs it again on any node. */
export async function testChange(site: Site, { edits, seed }: Change): Promise<void> {
  const [{ report, machines }, random] = [site, new SeededRandom(seed)];
  const [first, second] = [random.pick(machines), random.pick(machines)];
  const text = edits.reduce((all, it) => EDITS[it](all, site, random), toml.configuration(site));
  if (text === toml.configuration(site)) return;
  toml.write(first, text);
  const { steps } = await apply(site, first, "--dry-run");
  const [plan, index] = [steps.flatMap((step) => step.interrupts), random.below(steps.length)];
  const title = `${edits.join(", ")}: killed on ${first.name} at step ${index + 1} ` +
    `(${steps[index]!.action}), repeated on ${second.name}`;
  report.print(`${title}, interrupts ${plan.flatMap((it) => it.resources).join(" ") || "nothing"}`);
  const signs = await observe(site, async () => {
    await killAt(site, first, `${index + 1}/${steps.length}`, random.pick([0, 0, 0.05, 0.3]));
    toml.write(second, text);
    await apply(site, second, "--yes");
    const again = await apply(site, random.pick(machines), "--yes");
    assert.deepEqual(again.steps, [], "a second run has changed something");
    await awaitService(site);
  });
  report.log(`observed: ${unplanned(signs, []).join("; ") || "no interruption"}`);
  const wrong = unplanned(signs, plan);
  if (wrong.length > 0) site.find("interruptions", `${title}: ${wrong.join("; ")}`);
  for (const machine of machines) machine.status = await machine.ask();
  assertApplied(site, text);
  for (const name of edits) report.count(`edits of ${name}`);
  report.count("plans checked");
}

/** The rounds call {@linkcode testChange} after their repair. */
export const interruptions: CheckerFactory = (site, find) => ({
  async sabotage() {
    const { delay } = site.limits;
    const signs = await observe(site, async () => {
      site.limits.delay = 0;
      await site.run(site.active("job"), "bascule move job");
      site.limits.delay = delay;
      await awaitService(site);
    });
    const wrong = unplanned(signs, [{ group: "web", resources: ["process:web"] }]).join("; ");
    const expected = ["process:job", "ip:10.88.0.12/24", "volume:queue", "page of job paused"];
    for (const part of expected) assert.ok(wrong.includes(part), `"${wrong}" omits ${part}`);
    find(wrong);
  },
});
