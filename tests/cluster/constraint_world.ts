/** Helpers for simulations with several groups, used to test stopped groups and constraints. */
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import type { Config, GroupConfig } from "../../src/config/types.ts";
import { checkMessage } from "../../src/wire/messages.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { World } from "./world.ts";

/** Builds a configuration with these groups and their settings. Only group web has a volume. */
export function constrained(ties: Record<string, Partial<GroupConfig>>, shape: Shape = {}): Config {
  const config = makeConfig({
    ...shape,
    groups: Object.keys(ties).filter((name) => name !== "web"),
  });
  return { ...config, groups: config.groups.map((group) => ({ ...group, ...ties[group.name] })) };
}

/** Starts a cluster and lets it settle. The nodes in `old` support only protocol version 1. */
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

/** Runs a command on the witness, and returns its error or null. */
export function ask(world: World, command: OperatorCommand): string | null {
  const { commands } = world.node("w");
  const id = commands.size;
  world.event("w", { type: "command", id, command });
  world.until(`${command.type} is answered`, () => commands.has(id), 60 * DEADTIME);
  return commands.get(id)!;
}

/**
 * Lets the cluster settle and lists the node of each group in configuration order, such as `a b -`.
 */
export function places(world: World): string {
  world.run(4 * DEADTIME);
  return world.config.groups.map(({ name }) => world.owner(name) ?? "-").join(" ");
}

/** Counts the events with this rule that all nodes have logged for a group. */
export function count(world: World, rule: string, group: string): number {
  return [...world.nodes.values()].flatMap(({ notes }) => notes)
    .filter((note) => note.rule === rule && note.group === group).length;
}
