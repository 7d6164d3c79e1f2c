/**
 * Injects random faults, and checks that clients never read stale data and that no mounts or
 * devices are left over.
 */
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { COUNTERS, waitForCount } from "../counter.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { killAgent, supervise } from "../supervision.ts";
import type { Trial } from "../trial.ts";

/**
 * Kills the agent with systemd's automatic restart disabled. Returns a function that restarts it.
 */
async function kill(guest: Guest): Promise<() => Promise<unknown>> {
  await supervise(guest, false);
  await killAgent(guest);
  return () => guest.must("systemctl restart bascule");
}

/** Isolates a guest from both networks. Returns a function that reconnects it. */
async function cut(lab: Lab, guest: Guest): Promise<() => Promise<unknown>> {
  await lab.isolate(guest, true);
  return () => lab.isolate(guest, false);
}

async function moveAway(lab: Lab): Promise<void> {
  await lab.waitInSync();
  await lab.move(lab.other(await lab.owner()));
  await waitForCount(lab);
}

/**
 * Kills or isolates a server, usually the active one. It is restored either soon, or after the
 * other server has written.
 */
async function failAndRecover(lab: Lab, chance: SeededRandom): Promise<void> {
  const owner = await lab.owner();
  const victim = chance.is(0.85) ? owner : lab.other(owner);
  const restore = chance.is(0.5) ? await kill(victim) : await cut(lab, victim);
  if (chance.is(0.3)) await lab.sleep(chance.between(0, 1.5 * lab.plan.deadtime));
  else await lab.waitForOwner(lab.other(victim)).then(() => waitForCount(lab));
  await restore();
  await lab.waitInSync();
}

/**
 * Leaves the agent dead with its stale mount, and isolates the new active node, so that only the
 * stale node could answer the client.
 */
async function leaveStaleMount(lab: Lab, chance: SeededRandom): Promise<void> {
  const victim = await lab.owner();
  const start = await kill(victim);
  await lab.waitForOwner(lab.other(victim));
  await waitForCount(lab);
  const restore = await cut(lab, lab.other(victim));
  await lab.witness.must("ip neighbour flush all");
  await lab.sleep(chance.between(0.5, 1.5) * lab.plan.deadtime);
  await restore();
  await waitForCount(lab);
  // Restart the agent, because the next round needs both servers.
  await start();
  await lab.waitInSync();
}

async function play(lab: Lab, round: number): Promise<void> {
  const chance = SeededRandom.named(round, lab.plan.type);
  await waitForCount(lab);
  if (chance.is(0.2)) await moveAway(lab);
  if (chance.is(0.2)) await failAndRecover(lab, chance);
  await (round % 3 === 0 ? leaveStaleMount : failAndRecover)(lab, chance);
  // Usually move the group back to the node that had the stale mount.
  await (chance.is(0.6) ? moveAway : waitForCount)(lab);
  await lab.waitUntilNothingIsLeft(lab.other(await lab.owner()));
  await lab.compareReplicas();
}

/** One trial per file system type. */
export const STALE_DATA: readonly Trial[] = Object.values(COUNTERS).map((plan) => ({
  name: `stale-${plan.type}`,
  about: "random kills, partitions and moves cause no stale read and leave no mount behind",
  plan,
  rounds: plan.type === "ext4" ? [40, 200] : [5, 25],
  play,
}));
