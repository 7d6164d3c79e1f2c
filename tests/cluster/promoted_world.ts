/** Helpers for simulations with a forced promotion. */
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import type { Wire } from "./devices.ts";
import { World } from "./world.ts";

export function members(world: World, node: string): number {
  return world.view(node).records.groups["web"]?.volumes["data"]?.upToDate.length ?? 0;
}

export function settled(shape: Shape = {}, wire: Wire = (frame) => frame): World {
  const world = new World({ config: makeConfig(shape), wire });
  world.startAll();
  world.until("a serves", () => world.owner() === "a" && members(world, "b") === 2, 9 * DEADTIME);
  world.allowDataLoss();
  world.allowsSplitBrain = true;
  return world;
}

/** Crashes b and waits until a serves as the sole owner. */
export function makeOwnerSole(world: World): void {
  world.crash("b");
  world.until("b is out", () => members(world, "a") === 1, 14 * DEADTIME);
  world.run(DEADTIME);
}

export function startAndPromote(world: World, group: string): void {
  world.start("b");
  world.run(4 * DEADTIME);
  world.event("b", { type: "command", id: 1, command: { type: "promote", group } });
  world.until(`b serves ${group}`, () => world.serving(group).includes("b"), 5 * DEADTIME);
}
