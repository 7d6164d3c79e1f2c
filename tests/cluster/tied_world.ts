/** Worlds with several groups, for tests of stops and ties. */
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import type { Config, GroupConfig } from "../../src/config/types.ts";
import { checkMessage } from "../../src/wire/messages.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { World } from "./world.ts";

/** Group web has the volume; the others that are named have none. */
export function tied(ties: Record<string, Partial<GroupConfig>>, shape: Shape = {}): Config {
  const config = makeConfig({
    ...shape,
    groups: Object.keys(ties).filter((name) => name !== "web"),
  });
  return { ...config, groups: config.groups.map((group) => ({ ...group, ...ties[group.name] })) };
}

/** A cluster at rest; `old`: nodes that speak only the first version. */
export function settled(config: Config, old: readonly string[] = []): World {
  const world = new World({
    config,
    wire: (frame) => ({ ...frame, body: checkMessage(frame.body) }),
  });
  for (const node of world.nodes.values()) {
    if (!old.includes(node.name)) node.speaks = SUPPORTED_PROTOCOLS;
  }
  world.startAll();
  world.run(5 * DEADTIME);
  return world;
}

/** The answer of the witness: an error, or null. */
export function ask(world: World, command: OperatorCommand): string | null {
  const { commands } = world.node("w");
  const id = commands.size;
  world.event("w", { type: "command", id, command });
  world.until(`${command.type} is answered`, () => commands.has(id), 60 * DEADTIME);
  return commands.get(id)!;
}

/** Where the groups run after a while, in the order of the file: `a b -`. */
export function places(world: World): string {
  world.run(4 * DEADTIME);
  return world.config.groups.map(({ name }) => world.owner(name) ?? "-").join(" ");
}

/** How often a node has noted a rule about a group. */
export function count(world: World, rule: string, group: string): number {
  return [...world.nodes.values()].flatMap(({ notes }) => notes)
    .filter((note) => note.rule === rule && note.group === group).length;
}
