/** Worlds in which the voters change. */
import assert from "node:assert/strict";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import type { Config } from "../../src/config/types.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import type { Wire } from "./devices.ts";
import { World } from "./world.ts";

/** Servers are a and b; every other node is a witness. */
export function file(nodes: string, shape: Shape = {}): Config {
  const witnesses = [...nodes].filter((name) => !"ab".includes(name));
  return makeConfig({ hash: nodes, nodes: [...nodes], witnesses, volume: false, ...shape });
}

export function settled(nodes: string, wire: Wire = (frame) => frame): World {
  const world = new World({ config: file(nodes), wire });
  world.client.stop();
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  return world;
}

export function running(world: World): string[] {
  return [...world.nodes.values()].filter(({ state }) => state).map(({ name }) => name);
}

export function voters(world: World, node: string): string {
  return (world.view(node).records.cluster?.voters ?? []).map(({ node }) => node).sort().join("");
}

export function say(world: World, node: string, id: number, command: OperatorCommand): void {
  world.event(node, { type: "command", id, command });
}

export function ask(world: World, node: string, command: OperatorCommand): string | null {
  const { commands } = world.node(node);
  const id = 100 + commands.size;
  say(world, node, id, command);
  world.until(`${command.type} is answered`, () => commands.has(id), 30 * DEADTIME);
  return commands.get(id)!;
}

/** Copies the file, starts the nodes that are new in it, and pushes it without waiting. */
export function push(world: World, config: Config): void {
  const names = config.nodes.map(({ name }) => name);
  world.copy(config, names.filter((name) => world.nodes.has(name)));
  for (const name of names.filter((name) => !world.nodes.has(name))) {
    world.addNode(name, config);
    world.start(name);
  }
  say(world, "a", 1, { type: "push", hash: config.hash });
  const isKnown = () => world.view("b").records.cluster?.config === config.hash;
  world.until("the push is recorded", isKnown, 5 * DEADTIME);
}

export function reinstall(world: World, node: string): void {
  world.crash(node);
  Object.assign(world.node(node), { voterLog: [], seenVotes: {} });
  world.start(node);
}

export function lose(world: World, ...nodes: string[]): void {
  for (const node of nodes) world.crash(node);
  world.run(2 * DEADTIME);
}

/** After an earlier change of the voters, a voter that holds nothing may be a new one. */
export function changedOnce(nodes = "abw"): World {
  const world = settled(nodes);
  reinstall(world, "w");
  world.run(3 * DEADTIME);
  assert.equal(world.view("a").records.cluster!.votersVersion, 2);
  return world;
}

/** As after an upgrade from a program that did not note when its voter was filled. */
export function restartUnfilled(world: World): void {
  for (const name of running(world)) {
    world.crash(name);
    world.node(name).seenVotes = {};
    world.start(name);
  }
  world.until("the group runs again", () => world.owner() !== null, 15 * DEADTIME);
}

export function assertFailsOver(world: World): void {
  world.run(DEADTIME);
  const owner = world.owner()!;
  world.crash(owner);
  world.until("a failover", () => ![null, owner].includes(world.owner()), 15 * DEADTIME);
}
