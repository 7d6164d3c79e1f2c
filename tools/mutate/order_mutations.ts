/** Mutations of the rules for stopped and failed groups, and for constraints between groups. */
import { DEFAULT_OPTIONS } from "../../src/sim/ground/options.ts";
import type { DirectedWorld, Mutation } from "./mutation.ts";

/** A world with these constraints, whose only fault is the final one. */
function tiedBy(ties: string): DirectedWorld {
  return { options: { duration: 20_000, ties }, faults: [] };
}

export const ORDER_MUTATIONS: readonly Mutation[] = [
  {
    number: 231,
    name: "after-constraint-is-ignored",
    seeds: 40,
    world: tiedBy("app:after:web"),
    patches: [{
      file: "src/cluster/groups/placement/start_order.ts",
      before: "missing.length === 0",
      after: "missing.length >= 0",
    }],
  },
  {
    number: 232,
    name: "never-with-blocks-a-resync",
    seeds: 40,
    world: tiedBy("batch:neverWith:web"),
    patches: [{
      file: "src/cluster/groups/placement/colocation.ts",
      before: "const hasNodes = eligibleNodes(input).length > 0;",
      after: "const hasNodes = true;",
    }],
  },
  {
    number: 235,
    name: "banned-node-is-no-last-resort",
    seeds: 40,
    theme: "retries",
    patches: [{
      file: "src/cluster/ownership/last_resort.ts",
      before: "due.length === 0",
      after: "due.length >= 0",
    }],
  },
  {
    number: 236,
    name: "failed-group-is-not-retried",
    seeds: 40,
    theme: "retries",
    patches: [{
      file: "src/cluster/groups/retries.ts",
      before: "after: at - state.now",
      after: "after: 20 * (at - state.now)",
    }],
  },
  {
    number: 233,
    name: "stopped-group-starts-all-resources",
    seeds: 10,
    world: {
      options: { duration: 30_000, weights: { ...DEFAULT_OPTIONS.weights, stopGroup: 1 } },
      faults: [{ at: 20_000, fault: "command", command: { type: "stop", group: "web" } }],
    },
    patches: [{
      file: "src/cluster/groups/tenure.ts",
      before: "volumes: group.volumes.map(({ name }) => name)",
      after: "volumes: null",
    }],
  },
];
