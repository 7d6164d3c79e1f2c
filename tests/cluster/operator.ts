/** Helpers that operate and observe a simulated cluster as an administrator would. */
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import type { Config, GroupConfig, QuorumMode } from "../../src/config/types.ts";
import { checkMessage } from "../../src/wire/messages.ts";
import { DEADTIME, type Shape } from "./configs.ts";
import { World, type WorldOptions } from "./world.ts";

/** The smallest cluster of each quorum mode. */
export const MODES: Readonly<Record<QuorumMode, Shape>> = {
  majority: {},
  fencing: { nodes: ["a", "b"], witnesses: [], quorum: "fencing", fenceDelay: DEADTIME / 2 },
  survivor: { nodes: ["a", "b"], witnesses: [], quorum: "survivor" },
};

/** Passes every frame through the codec, which drops the keys that it does not know. */
export const CHECKED: Pick<WorldOptions, "wire"> = {
  wire: (frame) => ({ ...frame, body: checkMessage(frame.body) }),
};

/** A cluster whose nodes have all been started and have had time to settle. */
export function started(config: Config, options: Partial<WorldOptions> = {}): World {
  const world = new World({ config, ...options });
  for (const node of world.nodes.values()) node.speaks = SUPPORTED_PROTOCOLS;
  world.startAll();
  world.run(1.5 * DEADTIME);
  return world;
}

let lastId = 1000;

/** Submits a command on a node without waiting, and returns its id. */
export function submit(world: World, node: string, command: OperatorCommand): number {
  world.event(node, { type: "command", id: ++lastId, command });
  return lastId;
}

/** Runs a command on a node, and returns its error, or null. */
export function execute(world: World, node: string, command: OperatorCommand): string | null {
  const id = submit(world, node, command);
  const { commands } = world.node(node);
  world.until(`${command.type} is answered`, () => commands.has(id), 120 * DEADTIME);
  return commands.get(id)!;
}

/** Stops an agent cleanly. */
export function stopAgent(world: World, node: string): void {
  world.event(node, { type: "shutdown" });
  world.until(`${node} has stopped`, () => world.node(node).agent === null, 60 * DEADTIME);
}

/** Stops an agent cleanly, starts it with the file that is on its disk, and waits. */
export function restartAgent(world: World, node: string, wait = 3 * DEADTIME): void {
  stopAgent(world, node);
  world.run(300);
  world.start(node);
  world.run(wait);
}

/** A configuration with another hash, in which groups are changed. */
export function edited(
  config: Config,
  hash: string,
  change: (group: GroupConfig) => Partial<GroupConfig>,
): Config {
  return { ...config, hash, groups: config.groups.map((each) => ({ ...each, ...change(each) })) };
}

/** How often any node has logged a rule. */
export function logged(world: Pick<World, "nodes">, rule: string): number {
  return [...world.nodes.values()].flatMap(({ notes }) => notes)
    .filter((note) => note.rule === rule).length;
}

/** A node's explanation for the state of a group. */
export function reason(world: World, node: string, group = "web"): string {
  return world.view(node).groups.find(({ name }) => name === group)!.why.why.text;
}

/** Waits until all of these groups run, and returns whether they did so and then stayed in place. */
export function runsAndStays(
  world: Pick<World, "now" | "nodes" | "owner" | "run">,
  groups: readonly string[],
  limit: number,
): boolean {
  const owners = () => groups.map((name) => world.owner(name));
  for (const end = world.now + limit; world.now < end;) {
    if (owners().includes(null)) {
      world.run(DEADTIME / 10);
      continue;
    }
    const [before, starts] = [owners().join(), logged(world, "start")];
    world.run(2.5 * DEADTIME);
    if (owners().join() === before && logged(world, "start") === starts) return true;
  }
  return false;
}
