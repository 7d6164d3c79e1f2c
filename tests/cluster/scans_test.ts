/**
 * Counts how often the core traverses a table that has an entry for every group or volume. A partial
 * step must not do so at all, and a full step must not do so once for each group.
 */
import assert from "node:assert/strict";
import type { ClusterState } from "../../src/cluster/state/cluster_state.ts";
import type { Config, QuorumMode } from "../../src/config/types.ts";
import { createReplica } from "../../src/sim/hardware/replica.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

const GROUPS = 24;

/** Every group has a volume of its own. */
function manyVolumes(quorum: QuorumMode): Config {
  const one = makeConfig(quorum === "majority" ? {} : { nodes: ["a", "b"], witnesses: [], quorum });
  const copies = Array.from({ length: GROUPS - 1 }, (_, n) => n);
  const [volume, group] = [one.volumes[0]!, one.groups[0]!];
  return {
    ...one,
    volumes: [volume, ...copies.map((n) => ({ ...volume, name: `v${n}` }))],
    groups: [
      group,
      ...copies.map((n) => ({
        ...group,
        name: `g${n}`,
        resources: group.resources.map((each) => ({
          ...each,
          id: `${each.id}${n}`,
          ...(each.kind === "volume" && { volume: `v${n}` }),
        })),
      })),
    ],
  };
}

function onWrite<Key extends keyof ClusterState>(state: ClusterState, key: Key, call: () => void) {
  let value = state[key];
  Object.defineProperty(state, key, {
    get: () => value,
    set: (next) => void (value = next, call()),
  });
}

/** The source lines that traverse a table too often, in all agents that it watches. */
class Census {
  readonly offenders = new Set<string>();
  partialSteps = 0;

  watch(state: ClusterState): void {
    const scans = new Map<string, number>();
    const count = () => {
      const line = new Error().stack!.split("\n").find((each) => each.includes("/src/"))!.trim();
      if (line.includes("/cluster/invariants.ts")) return;
      scans.set(line, (scans.get(line) ?? 0) + 1);
    };
    const watched = <T>(list: readonly T[]) =>
      Object.defineProperty([...list], 0, { get: () => (count(), list[0]) });
    const { config } = state;
    state.config = { ...config, groups: watched(config.groups), volumes: watched(config.volumes) };
    const { groups, registers, replicas, groupOfVolume, acceptor } = state;
    const ofVoter = Object.values(acceptor).filter((each) => each instanceof Map);
    for (const table of [groups, registers, replicas, groupOfVolume, ...ofVoter]) {
      for (const method of ["keys", "values", "entries", Symbol.iterator] as const) {
        const value = () => (count(), Map.prototype[method].call(table));
        Object.defineProperty(table, method, { value });
      }
    }
    // A step begins by setting the time and ends by replacing the effects.
    let { review } = state;
    onWrite(state, "now", () => {
      scans.clear();
      review = state.review;
    });
    onWrite(state, "effects", () => {
      const isPartial = review !== null && state.review === review;
      if (isPartial) this.partialSteps++;
      for (const [line, count] of scans) {
        if (isPartial) this.offenders.add(`in a partial step ${line}`);
        else if (count >= GROUPS - 2) this.offenders.add(`for each group ${line}`);
      }
    });
  }
}

for (const quorum of ["majority", "fencing", "survivor"] as const) {
  Deno.test(`${quorum}: evaluating the rules of one group does not iterate over all groups`, () => {
    const world = new World({ config: manyVolumes(quorum) });
    for (const node of [world.node("a"), world.node("b")]) {
      for (const volume of world.config.volumes.slice(1)) {
        node.disks.set(
          volume.name,
          createReplica(volume, node.name, ++node.diskCount, false, true, node.world.random.fork()),
        );
      }
    }
    const census = new Census();
    const start = (node: string) => {
      world.start(node);
      census.watch(world.node(node).state!);
    };
    const settleOn = (node: string) => {
      const allRun = () => world.config.groups.every(({ name }) => world.owner(name) === node);
      world.until(`all groups run on ${node}`, allRun, 30 * DEADTIME);
      world.run(3 * DEADTIME);
      assert.equal(world.node(node).state!.pair.reported.size, 0);
    };
    world.nodes.keys().forEach(start);
    settleOn("a");
    world.crash("a");
    settleOn("b");
    start("a");
    settleOn("b");
    world.event("b", { type: "command", id: 1, command: { type: "move", group: "g1", to: "a" } });
    world.until("g1 has moved", () => world.owner("g1") === "a", 10 * DEADTIME);
    world.event("b", { type: "failed", group: "g2", reason: "it has ended" });
    world.until("g2 has failed over", () => world.owner("g2") === "a", 10 * DEADTIME);
    world.event("b", { type: "command", id: 2, command: { type: "standby", node: "a", on: true } });
    world.event("b", { type: "command", id: 3, command: { type: "cleanup", group: "g2" } });
    settleOn("b");
    world.event("b", {
      type: "command",
      id: 4,
      command: { type: "standby", node: "a", on: false },
    });
    settleOn("b");
    world.event("b", { type: "shutdown" });
    settleOn("a");
    assert.deepEqual([...census.offenders], []);
    assert.ok(census.partialSteps > 100);
  });
}
