/** Random blows: a reader never sees the past, and nothing stays behind. */
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { COUNTERS, waitForCount } from "../counter.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { killAgent, supervise } from "../supervision.ts";
import type { Trial } from "../trial.ts";

/** Kills the agent, and systemd neither ends what it has left nor starts it again; gives what does. */
async function kill(guest: Guest): Promise<() => Promise<unknown>> {
  await supervise(guest, false);
  await killAgent(guest);
  return () => guest.must("systemctl restart bascule");
}

/** Silences all cables; gives what mends them. */
async function cut(lab: Lab, guest: Guest): Promise<() => Promise<unknown>> {
  await lab.isolate(guest, true);
  return () => lab.isolate(guest, false);
}

async function moveAway(lab: Lab): Promise<void> {
  await lab.waitInSync();
  await lab.move(lab.other(await lab.owner()));
  await waitForCount(lab);
}

/** A blow to a server, mostly the active one, and its return: at once, or when the other has written. */
async function blowAndReturn(lab: Lab, chance: SeededRandom): Promise<void> {
  const owner = await lab.owner();
  const victim = chance.is(0.85) ? owner : lab.other(owner);
  const mend = chance.is(0.5) ? await kill(victim) : await cut(lab, victim);
  if (chance.is(0.3)) await lab.sleep(chance.between(0, 1.5 * lab.plan.deadtime));
  else await lab.waitForOwner(lab.other(victim)).then(() => waitForCount(lab));
  await mend();
  await lab.waitInSync();
}

/** The agent stays dead, its mount stays, and for a while no other machine could answer the client. */
async function killForGood(lab: Lab, chance: SeededRandom): Promise<void> {
  const victim = await lab.owner();
  const start = await kill(victim);
  await lab.waitForOwner(lab.other(victim));
  await waitForCount(lab);
  const mend = await cut(lab, lab.other(victim));
  await lab.witness.must("ip neighbour flush all");
  await lab.sleep(chance.between(0.5, 1.5) * lab.plan.deadtime);
  await mend();
  await waitForCount(lab);
  // The sequence is over; the next one needs its server.
  await start();
  await lab.waitInSync();
}

async function play(lab: Lab, round: number): Promise<void> {
  const chance = SeededRandom.named(round, lab.plan.type);
  await waitForCount(lab);
  if (chance.is(0.2)) await moveAway(lab);
  if (chance.is(0.2)) await blowAndReturn(lab, chance);
  await (round % 3 === 0 ? killForGood : blowAndReturn)(lab, chance);
  // Back to where the mount of the past was.
  await (chance.is(0.6) ? moveAway : waitForCount)(lab);
  await lab.waitUntilNothingIsLeft(lab.other(await lab.owner()));
  await lab.compareReplicas();
}

/** On each file system. */
export const STALE_DATA: readonly Trial[] = Object.values(COUNTERS).map((plan) => ({
  name: `stale-${plan.type}`,
  about: "random kills, cuts, moves and returns: no number goes back, nothing is left",
  plan,
  rounds: plan.type === "ext4" ? [40, 200] : [5, 25],
  play,
}));
