/** The programme of routine work: each round does every chore once, in a random order. */
import { sleep } from "../../../src/os/process/timers.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { isHealthy } from "../checkers/remedies.ts";
import type { Site } from "../site.ts";
import type { Programme } from "../types.ts";
import { ROUTINE_CHECKERS } from "./checkers.ts";
import { CHORES } from "./chores.ts";
import { installMachines, startLoad } from "./installation.ts";
import { Routine } from "./routine.ts";

/** Each round ends with this many milliseconds of rest, in which late effects can show. */
const REST = 25_000;

/** Installs a cluster on Debian machines, and returns its programme. */
export async function installRoutine(site: Site): Promise<Programme> {
  const routine = new Routine(site);
  const client = await installMachines(site, () => routine.receiveAlerts());
  const begin = async () => {
    routine.beganAt = Date.now();
    routine.followClients();
    await startLoad(site, client);
    await routine.expect("every client is served", () => site.clients.every((it) => it.servedAt));
  };
  const checkers = Object.entries(ROUTINE_CHECKERS).map(([name, bind]) => [name, bind(routine)]);
  return {
    checkers: Object.fromEntries(checkers),
    fixedRounds: 1,
    begin,
    play: () => playRound(routine),
  };
}

async function playRound(routine: Routine): Promise<boolean> {
  const { site, site: { report, settings: { seed, only } } } = routine;
  const random = SeededRandom.named(seed, `round ${report.lastRound}`);
  const names = Object.keys(CHORES).filter((name) => only.length === 0 || only.includes(name))
    .map((name) => ({ name, rank: random.below(2 ** 32) }))
    .sort((one, other) => one.rank - other.rank).map(({ name }) => name);
  report.print(`routine: ${names.join(" ")}`);
  for (const name of names) {
    report.log(`begin ${name}`);
    report.count(name);
    await site.attempt(() => CHORES[name]!(routine, random));
    const doneAt = Date.now();
    const isWell = () => isHealthy(site, doneAt);
    if (!await routine.expect(`every node reports OK after ${name}`, isWell)) return false;
  }
  await sleep(REST);
  return true;
}
