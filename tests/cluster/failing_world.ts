/** A simulated cluster whose services can be broken and repaired, and whose bans outlast a test. */
import { PROBATION } from "../../src/cluster/groups/retries.ts";
import type { GroupConfig } from "../../src/config/types.ts";
import { MAX_RETRY_PAUSE } from "../../src/protocol/failure.ts";
import { DEADTIME, type Shape } from "./configs.ts";
import { constrained, settled } from "./constraint_world.ts";
import type { World } from "./world.ts";

export const BAN = 600_000;
/** The longest time from a repair to the end of the next retry. */
export const RECOVERY = MAX_RETRY_PAUSE + PROBATION.first + DEADTIME;

export function cluster(
  groups: Record<string, Partial<GroupConfig>> = {},
  shape: Shape = {},
): World {
  return settled(constrained(groups, { failureTimeout: BAN, ...shape }));
}

/** Ends the group's service on these nodes, and makes its further starts fail. */
export function breakOn(
  world: World,
  nodes: string,
  group = "web",
  how: "start" | "exit" = "start",
) {
  for (const node of nodes) {
    world.node(node).broken.set(group, how);
    world.node(node).agent?.groups.get(group)?.services.forEach((each) => each.sicken());
  }
  world.run(4 * DEADTIME);
}

export function repair(world: World, nodes: string): void {
  for (const node of nodes) world.node(node).broken.clear();
}

export function shown(world: World, node = "w", group = "web") {
  return world.view(node).groups.find(({ name }) => name === group)!;
}

export function where(world: World, group = "web"): string {
  const { state, owner } = shown(world, "w", group);
  return `${state} on ${owner}`;
}

export function resourcesOn(world: World, node: string): string {
  return world.node(node).agent!.groups.get("web")!.resources().map(({ state }) => state).join();
}
