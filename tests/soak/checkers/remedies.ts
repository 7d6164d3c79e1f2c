/** Checks that the printed remedies alone restore OK after the faults have ended. */
import assert from "node:assert/strict";
import type { Step } from "../../../src/status/health_types.ts";
import type { Outcome } from "../../e2e/network.ts";
import { type Administrator, repair } from "../../e2e/situations/repair.ts";
import type { Machine } from "../machine.ts";
import type { Site } from "../site.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes, sleep } from "../waiting.ts";

/** The administrator does not act on a problem that ends within this many milliseconds. */
const REACTION_TIME = 3000;

type Work = (machine: Machine, site: Site) => Promise<boolean> | boolean;

/** The manual steps that the administrator can do. A remedy with any other step is passed over. */
const MANUAL_WORK: readonly (readonly [RegExp, Work])[] = [
  [/power on/i, (machine) => machine.powerOn().then(() => true)],
  [/^Replace the disk/, replaceDisk],
  [/snapshot delete data NAME/, deleteSnapshots],
  // The end of the faults has done this work.
  [/^(Check|Fix|Free|Remove the cause|Reconnect|Repair)/, () => true],
];

/** Problems are handled in their order, so the step concerns the node's first failed disk. */
async function replaceDisk({ node, name, disk }: Machine): Promise<boolean> {
  const problem = (await node.status())?.health?.problems.find(({ code, id }) =>
    code === "disk-failed" && id.endsWith(`:${name}`)
  );
  if (!problem?.remedies[0]?.steps[0]?.text.startsWith("Replace the disk")) return false;
  await Deno.remove(`${disk}/${problem.subject.name}.img`).catch(() => {});
  return true;
}

async function deleteSnapshots(machine: Machine, site: Site): Promise<boolean> {
  const store = (await machine.node.volume())?.store;
  for (const { name } of store?.snapshots.slice(0, -3) ?? []) {
    await site.run(machine, `bascule snapshot delete data ${name}`);
  }
  return true;
}

async function work(site: Site, { node, text }: Step): Promise<boolean> {
  const [, perform] = MANUAL_WORK.find(([pattern]) => pattern.test(text)) ?? [];
  const isDone = await perform?.(site.machine(node), site) ?? false;
  if (isDone) site.report.log(`manual work on ${node}: ${text}`);
  return isDone;
}

async function runOn(site: Site, machine: Machine, command: string): Promise<Outcome> {
  if (command === "bascule status --json") {
    const health = (await machine.node.status())?.health;
    const problems = health?.problems.filter(({ since }) =>
      since === null || Date.now() - Date.parse(since) > REACTION_TIME
    );
    return {
      code: health ? 0 : 1,
      stdout: JSON.stringify({ health: { ...health, problems } }),
      stderr: "",
    };
  }
  site.report.count("commands of remedies");
  const [, verb] = /^systemctl (start|stop|restart) bascule$/.exec(command) ?? [];
  if (verb === undefined) return await site.run(machine, command);
  assert.ok(verb === "start" || !site.settings.keepAgents, "the agents must keep running");
  site.report.log(`${machine.name}$ ${command}`);
  if (verb !== "start") await machine.end("stop");
  // Nobody can run a command on a machine without switching it on.
  if (verb !== "stop") await machine.powerOn().then(() => machine.start());
  return { code: 0, stdout: "", stderr: "" };
}

function administrator(site: Site, { status }: Machine): Administrator {
  const split = status?.health?.problems.find(({ code }) => code === "split-brain");
  return {
    run: (node, command) => runOn(site, site.machine(node), command),
    work: (step) => work(site, step),
    mayLose: site.maySplit ? split?.remedies[0]?.destroys ?? undefined : undefined,
    async until(what, probe) {
      const limit = Math.min(site.settings.deadtime, site.limits.repair);
      assert.ok(await becomes(limit, async () => await probe() || await sleep(800)), what);
    },
  };
}

/** Whether every node reports OK, and every client has been served after the time `since`. */
export function isHealthy({ machines, clients }: Site, since: number): boolean {
  return machines.every(({ pid, status }) => pid && status?.health?.verdict === "OK") &&
    clients.every(({ servedAt }) => servedAt > since);
}

/** Follows the remedies of all nodes, and returns whether the cluster became healthy. */
export async function followRemedies(site: Site): Promise<boolean> {
  const { machines, settings: { deadtime } } = site;
  // Without any agent, the only advice is that of `bascule status` to start one.
  if (!machines.some(({ pid }) => pid)) await runOn(site, machines[0]!, "systemctl start bascule");
  const isRepaired = await becomes(site.limits.repair, async () => {
    const since = Date.now();
    for (const machine of machines.filter(({ status }) => status !== null)) {
      // A remedy can become obsolete while it is followed. The administrator then looks again.
      await repair(administrator(site, machine), machine.name).catch((error) => {
        if (!(error instanceof assert.AssertionError)) throw error;
      });
    }
    // The last fault may take a deadtime to show.
    return await becomes(1500, () => isHealthy(site, since)) &&
      !await becomes(deadtime, () => !isHealthy(site, since));
  });
  if (isRepaired) return true;
  const reports = machines.map(({ name, status }) =>
    `${name} reports ${status?.health?.verdict} ${status?.health?.problems.map(({ id }) => id)}`
  );
  site.find("remedies", `the remedies did not restore the service: ${reports.join("; ")}`);
  return false;
}

/** The rounds call {@linkcode followRemedies} after their faults have ended. */
export const remedies: CheckerFactory = (site) => ({
  async sabotage() {
    for (const server of site.servers) await server.plug(0, false);
    site.limits.repair = 0;
    await followRemedies(site);
  },
});
