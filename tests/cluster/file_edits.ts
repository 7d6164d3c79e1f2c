/** Edits of the configuration file, and worlds that watch for a resource that runs twice. */
import assert from "node:assert/strict";
import type { Config, GroupConfig } from "../../src/config/types.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { edited, restartAgent, runsAndStays, started } from "./operator.ts";
import type { World, WorldOptions } from "./world.ts";

/** Group web runs on a, and group app on b. The resource `process:job` belongs to one of them. */
export function withJob(group: string | null, shape: Shape = {}): Config {
  const config = makeConfig({ ...shape, groups: ["app"] });
  const job = { ...config.groups[1]!.resources[0]!, id: "process:job" };
  return edited(config, `job in ${group}`, ({ name, resources }) => ({
    prefer: [name === "web" ? "a" : "b"],
    resources: name === group ? [...resources, job] : resources,
  }));
}

const notVolume = ({ resources }: GroupConfig) => resources.filter(({ kind }) => kind !== "volume");
export const renamed = (config: Config) => edited(config, "renamed", () => ({ name: "www" }));
export const withoutVolume = (config: Config): Config => ({
  ...edited(config, "no volume", (group) => ({ resources: notVolume(group) })),
  volumes: [],
});

export const EDITS: Readonly<Record<string, (shape: Shape) => readonly [Config, Config]>> = {
  "a volume is removed": (shape) => [makeConfig(shape), withoutVolume(makeConfig(shape))],
  "a group is renamed": (shape) => [makeConfig(shape), renamed(makeConfig(shape))],
  "a group without volumes is renamed": (shape) => {
    const config = makeConfig({ ...shape, volume: false });
    return [config, renamed(config)];
  },
  "a service moves to another group": (shape) => [withJob("web", shape), withJob("app", shape)],
};

/** The nodes on which a resource answers, in whichever group. */
export function holders(world: World, id: string): string[] {
  return [...world.nodes.values()].filter(({ agent }) =>
    [...agent?.groups ?? []].some(([name, { services }]) => {
      const resources = notVolume(agent!.state.groups.get(name)!.config);
      return services[resources.findIndex((resource) => resource.id === id)]?.answers;
    })
  ).map(({ name }) => name);
}

/** A cluster that fails the test as soon as a resource runs twice. */
export function watched(config: Config, options: Partial<WorldOptions> = {}): World {
  const world = started(config, options);
  // The world's checker of writes follows the first file only.
  world.client.stop();
  world.watch = () => {
    for (const id of ["process:web", "process:app", "process:job"]) {
      const nodes = holders(world, id);
      if (nodes.length > 1) {
        assert.fail(`${id} runs on ${nodes.join(" and ")}\n${world.recentEvents()}`);
      }
    }
  };
  world.run(DEADTIME / 2);
  assert.deepEqual(holders(world, "process:web"), ["a"]);
  return world;
}

export function rollOut(world: World, config: Config, nodes: readonly string[]): void {
  for (const node of nodes) {
    world.copy(config, [node], false);
    restartAgent(world, node, 1.5 * DEADTIME);
  }
}

export function assertRuns(world: World, { groups }: Config, when: string): void {
  const runs = runsAndStays(world, groups.map(({ name }) => name), 20 * DEADTIME);
  assert.ok(runs, `a group is down ${when}\n${world.recentEvents()}`);
}

/** Stops all agents together, and starts these with another file. */
export function restartAll(world: World, config: Config, nodes: readonly string[]): void {
  for (const node of world.nodes.keys()) world.event(node, { type: "shutdown" });
  world.run(8 * DEADTIME);
  world.copy(config, [...world.nodes.keys()]);
  for (const node of nodes) world.start(node);
}
