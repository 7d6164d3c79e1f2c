/**
 * The final phase of the theme `stalls`. In a healthy cluster, short stalls must not cost the passive
 * node its place in the in-sync set, and its death must pause a write only briefly.
 */
import { RequestKind } from "../volume/types.ts";
import { planesOf } from "./checks/health.ts";
import { membersOf } from "./checks/observed.ts";
import { tickPeriod, toleranceOf } from "./ground/options.ts";
import { SeededRandom } from "./ground/seeded_random.ts";
import { Violation } from "./ground/violation.ts";
import type { DataPlane } from "./machine/data_plane.ts";
import type { World } from "./world.ts";

/** The milliseconds that a SHRINK may take on healthy disks and routes. */
const SHRINK_MS = 60;
/** A grant for a heartbeat that was sent after the fault arrives within this many keepalives. */
const GRANT_KEEPALIVES = 3;

/** Throws a `Violation` if the Primary of the first volume waits too briefly or too long. */
export function endWithPassiveNode(world: World): void {
  const { schedule, network, machines, options } = world;
  const { seed, keepalive, deadtime, drift } = options;
  const random = SeededRandom.named(seed, "the passive node");
  const volume = world.file.volumes[0]!.name;
  const plane = planesOf(world).find((each) => each.volume === volume && each.serving)!;
  const owner = plane.machine;
  const passive = machines.find((each) => each !== owner && each.disks.has(volume))!;
  const tolerance = toleranceOf(options);
  const rest = () => schedule.run(schedule.now + deadtime + random.between(0, keepalive));
  const expectInSync = (what: string) => {
    timeWrite(plane, deadtime);
    rest();
    if (!lostMember) return;
    throw new Violation("P4", `the replica on ${passive.name} is dropped because ${what}`);
  };
  let lostMember = false;
  rest();
  world.onNote = (_, { rule }) => lostMember ||= rule === "shrink";

  const stall = random.between(0.7, 0.95) * tolerance / (1 + drift);
  passive.hold([passive.main, passive.worker], stall);
  expectInSync(`it stalled for ${stall.toFixed(0)} ms`);

  // A lease outlasts this outage, so the Primary must find out otherwise that it has no majority.
  const outage = 0.3 * deadtime;
  const routes = network.routes([`${owner.name}-*`]);
  network.cut(routes);
  schedule.after(outage, () => network.repair(routes));
  expectInSync(`${owner.name} was cut off for ${outage.toFixed(0)} ms`);

  network.cut(network.routes([`${passive.name}-*`]));
  passive.kill(false);
  const longest = Math.max(tolerance, GRANT_KEEPALIVES * keepalive) + tickPeriod(options);
  const limit = longest / (1 - drift) + SHRINK_MS;
  const waited = timeWrite(plane, 2 * deadtime);
  if (waited <= limit && membersOf(world, volume).length === 1) return;
  throw new Violation(
    "P4",
    `a write waits ${waited.toFixed(0)} ms for the dead node ${passive.name}, instead of at most ` +
      `${limit.toFixed(0)} ms`,
  );
}

/** Returns how long a write takes, or `limit` if it is not answered in that time. */
function timeWrite(plane: DataPlane, limit: number): number {
  const { schedule } = plane.machine.world;
  const began = schedule.now;
  let isAnswered = false;
  const answered = (errno: number) => void (isAnswered = errno === 0);
  const write = { kind: RequestKind.Write, first: 0, blocks: 1, fua: true, answered };
  // Rewrite the current value, so that the checkers' history of the block stays valid.
  plane.turn(() => plane.submit({ ...write, value: plane.disk.cache[0]! }));
  schedule.run(began + limit, () => isAnswered);
  return schedule.now - began;
}
