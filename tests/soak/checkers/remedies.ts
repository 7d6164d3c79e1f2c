/** Checks that the printed remedies alone restore OK after the faults have ended. */
import assert from "node:assert/strict";
import { sleep } from "../../../src/os/process/timers.ts";
import type { Problem, Step } from "../../../src/status/health_types.ts";
import type { Outcome } from "../../e2e/network.ts";
import { type Administrator, repair } from "../../e2e/situations/repair.ts";
import { DATABASE } from "../features/database.ts";
import { restorePaths } from "../features/toml.ts";
import type { Machine } from "../machine.ts";
import type { Site } from "../site.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes } from "../waiting.ts";

/** The administrator does not act on a problem that ends within this many milliseconds. */
const REACTION_TIME = 3000;
/** A remedy is repeated if its problem still exists after this many milliseconds. */
const RETRY_TIME = 10_000;
/** The warning about a disk with repaired errors. Only the node with that disk can clear it. */
const WORN_DISK: string = "disk-errors";

type Work = (machine: Machine, site: Site, subject: string) => Promise<boolean> | boolean;

/** The manual steps that the administrator can do. A remedy with any other step is passed over. */
const MANUAL_WORK: readonly (readonly [RegExp, Work])[] = [
  [/power on/i, (machine) => machine.powerOn().then(() => true)],
  [/^Replace the disk/, replaceDisk],
  [/snapshot delete data NAME/, deleteSnapshots],
  // The checker of commits decides whether hidden files have cost a write.
  [/^To see the files/, () => true],
  // These steps need no action, because the test has already undone its faults.
  [/^(Check|Fix|Free|Remove the cause|Reconnect|Repair)/, () => true],
];

async function replaceDisk(machine: Machine, _site: Site, volume: string): Promise<boolean> {
  // No action damages this disk, so a replacement would hide that the right disk was refused.
  if (volume === DATABASE.volume) return false;
  // Replace only a disk that is still failed. The agent may have reopened it during the previous
  // step.
  const replica = (await machine.ask())?.volumes.find(({ name }) => name === volume);
  if (replica?.failure === undefined) return false;
  await Deno.remove(`${machine.disk}/${volume}.img`).catch(() => {});
  return true;
}

async function deleteSnapshots(machine: Machine, site: Site): Promise<boolean> {
  const store = (await machine.ask())?.volumes.find(({ name }) => name === "data")?.store;
  for (const { name } of store?.snapshots.slice(0, -3) ?? []) {
    await site.run(machine, `bascule snapshot delete data ${name}`);
  }
  return true;
}

async function work(site: Site, { subject }: Problem, { node, text }: Step): Promise<boolean> {
  const [, perform] = MANUAL_WORK.find(([pattern]) => pattern.test(text)) ?? [];
  const isDone = await perform?.(site.machine(node), site, subject.name) ?? false;
  if (isDone) site.report.log(`manual work on ${node}: ${text}`);
  return isDone;
}

/** After a split brain, the off-site copy may hold the discarded side. The refusal names the remedy. */
async function runAndFollow(site: Site, machine: Machine, command: string): Promise<Outcome> {
  const outcome = await site.run(machine, command);
  if (command.startsWith("scp ")) site.machines.forEach(restorePaths);
  const isOtherHistory = outcome.stderr.includes("not in the history of this volume");
  if (site.settings.mode !== "survivor" || !isOtherHistory) return outcome;
  await site.run(machine, `bascule offsite reset data ${site.directory}/offsite --yes`);
  return await site.run(machine, command);
}

/** The machines have no service manager, so `apply` refuses a change that needs a full restart. */
async function applyOrPush(site: Site, machine: Machine, command: string): Promise<Outcome> {
  let outcome = await site.run(machine, `${command} --timeout 10s`);
  if (outcome.code === 1) outcome = await site.run(machine, "bascule config push --copy");
  site.machines.forEach(restorePaths);
  return outcome;
}

async function runOn(site: Site, machine: Machine, command: string): Promise<Outcome> {
  site.report.count("commands of remedies");
  if (command.startsWith("bascule apply")) return await applyOrPush(site, machine, command);
  const [, verb] = /^systemctl (start|stop|restart) bascule$/.exec(command) ?? [];
  if (verb === undefined) return await runAndFollow(site, machine, command);
  assert.ok(verb === "start" || !site.settings.keepAgents, "the agents must keep running");
  site.report.log(`${machine.name}$ ${command}`);
  if (verb !== "start") await machine.end("stop");
  // An administrator would have to power the machine on before running the command.
  if (verb !== "stop") await machine.powerOn().then(() => machine.start());
  return { code: 0, stdout: "", stderr: "" };
}

/** Returns an administrator who sees only one problem, so that a refused remedy blocks no other. */
function administrator(site: Site, problem: Problem): Administrator {
  // Only the test can restart an agent on these machines.
  const byHand = problem.remedies.filter(({ text }) => text.startsWith("If you cannot use"));
  const problems = [byHand.length > 0 ? { ...problem, remedies: byHand } : problem];
  const stdout = JSON.stringify({ health: { verdict: "OK", problems } });
  const mayDiscard = site.maySplit && problem.code === "split-brain";
  return {
    run: async (node, command) =>
      command === "bascule status --json"
        ? { code: 0, stdout, stderr: "" }
        : await runOn(site, site.machine(node), command),
    work: (step) => work(site, problem, step),
    mayLose: mayDiscard ? problem.remedies[0]?.destroys ?? undefined : undefined,
    async until(what, probe) {
      const limit = Math.min(site.settings.deadtime, site.limits.repair);
      assert.ok(await becomes(limit, async () => await probe() || await sleep(800)), what);
    },
  };
}

/** Tries to resolve each problem that a node reports. `triedAt` gives each remedy time to work. */
async function attendTo(
  site: Site,
  machine: Machine,
  triedAt: Map<string, number>,
  isIgnored: (code: string) => boolean,
): Promise<void> {
  for (const { id, code, since, remedies } of machine.status?.health?.problems ?? []) {
    if (isIgnored(code)) continue;
    if (remedies.length === 0 || Date.now() - Date.parse(since ?? "") < REACTION_TIME) continue;
    const key = code === WORN_DISK ? `${id} on ${machine.name}` : id;
    if (Date.now() - (triedAt.get(key) ?? 0) < RETRY_TIME) continue;
    // An earlier remedy may have resolved or changed the problem.
    const problem = (await machine.ask())?.health?.problems.find((each) => each.id === id);
    if (problem === undefined) continue;
    // The disk is healthy again, so the administrator clears its errors instead of replacing it.
    if (code === WORN_DISK) {
      await runOn(site, machine, `bascule volume repair ${problem.subject.name} --clear-errors`);
      triedAt.set(key, Date.now());
      continue;
    }
    await repair(administrator(site, problem), machine.name).catch((error) => {
      if (!(error instanceof assert.AssertionError)) throw error;
      site.report.log(`the remedy for ${id} was refused`);
    });
    triedAt.set(id, Date.now());
  }
}

/** Whether every node reports OK, and every client has been served after the time `since`. */
export function isHealthy({ machines, clients }: Site, since: number): boolean {
  return machines.every(({ pid, status }) => pid && status?.health?.verdict === "OK") &&
    clients.every(({ servedAt }) => servedAt > since);
}

/** Follows the remedies of all nodes, and returns whether the cluster became healthy. */
export async function followRemedies(
  site: Site,
  isIgnored = (_code: string) => false,
): Promise<boolean> {
  const { machines, settings: { deadtime } } = site;
  // Without any agent, the only advice is that of `bascule status` to start one.
  if (!machines.some(({ pid }) => pid)) await runOn(site, machines[0]!, "systemctl start bascule");
  const triedAt = new Map<string, number>();
  const isRepaired = await becomes(site.limits.repair, async () => {
    const since = Date.now();
    for (const machine of machines) await attendTo(site, machine, triedAt, isIgnored);
    // The cluster must stay healthy for a deadtime, because the last fault may take that long to
    // show.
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
    await becomes(site.limits.repair, () => !isHealthy(site, 0));
    site.limits.repair = 0;
    await followRemedies(site);
  },
});
