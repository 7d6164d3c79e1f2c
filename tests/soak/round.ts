/** Plays the faults and commands of one round. */
import { sleep } from "../../src/os/process/timers.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { readyGroups, testForecast } from "./checkers/forecast.ts";
import { isHealthy } from "./checkers/remedies.ts";
import { DATABASE } from "./features/database.ts";
import { ACTIONS } from "./features/table.ts";
import type { Entry, Plan } from "./plan.ts";
import type { Site } from "./site.ts";
import type { Action, Turn, Undo } from "./types.ts";
import { becomes } from "./waiting.ts";

/** An action that is still in effect. */
interface Lasting {
  readonly action: Action;
  readonly end: Undo;
}

/** Plays a plan. Afterwards all faults have ended, but their consequences are not repaired. */
export async function play(site: Site, { entries, cutsPower, isSequential }: Plan): Promise<void> {
  const { deadtime, delay } = site.settings;
  const held = new Set<string>();
  const results = [];
  for (const entry of entries) {
    results.push(site.attempt(() => perform(site, entry, held)));
    if (isSequential) await results.at(-1);
  }
  const lasting = (await Promise.all(results)).filter((each) => each !== undefined);
  // A wrong verdict can be noticed only if the fault lasts longer than the stated delay.
  if (lasting.length > 0) await sleep(delay + deadtime);
  else if (cutsPower) {
    const noticedAt = Date.now() + deadtime;
    await becomes(delay, () => isHealthy(site, noticedAt));
  }
  if (cutsPower && !site.maySplit && !lasting.some(({ action }) => action.unforeseeable)) {
    const servers = site.servers.filter((server) => readyGroups(site, server).length > 0);
    const server = servers[site.report.lastRound % servers.length];
    if (server !== undefined) await testForecast(site, server);
  }
  for (const { action, end } of lasting) if (!action.needsRemedy) await site.attempt(end);
  site.report.log("all faults have ended");
}

function turnOf(site: Site, { seed, interrupt, on: role }: Entry): Turn {
  const random = new SeededRandom(seed);
  const server = role ? site[role](DATABASE.group) : random.pick(site.servers);
  const machine = random.is(0.2) ? site.machines[2] ?? server : server;
  const bascule = async (words: string, on = machine) =>
    (await site.run(on, `bascule ${words}`, interrupt)).code === 0;
  return { site, random, server, machine, group: random.pick(site.visitors).group, bascule };
}

async function perform(site: Site, entry: Entry, held: Set<string>): Promise<Lasting | undefined> {
  const { report, settings: { deadtime, mode } } = site;
  await sleep(entry.at * deadtime);
  const [action, turn] = [ACTIONS[entry.action]!, turnOf(site, entry)];
  const names = action.holds?.(turn) ?? [];
  if (names.some((name) => held.has(name))) return undefined;
  for (const name of names) held.add(name);
  if (action.partitions && mode === "survivor") site.maySplit = true;
  const title = `${entry.action} (machine ${turn.machine.name}, server ${turn.server.name}, ` +
    `group ${turn.group}, duration ${entry.duration})`;
  report.log(`begin ${title}`);
  report.count(entry.action);
  const undo = await action.begin(turn);
  if (typeof undo === "function") {
    const end = () => {
      report.log(`end ${title}`);
      return undo();
    };
    if (entry.duration === "lasting") return { action, end };
    await sleep(entry.duration * deadtime);
    await end();
  }
  for (const name of names) held.delete(name);
  return undefined;
}
