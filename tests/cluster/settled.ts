/** The starting point of the tests of failovers and pauses. */
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { World } from "./world.ts";

/** A settled cluster: `a` serves, both replicas are in sync. */
export function settled(shape: Shape = {}, seed = 1): World {
  const world = new World({ config: makeConfig(shape), seed });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  return world;
}
