/**
 * Mutations that lose no data but leave a service down. The final phase of a world detects them.
 */

import type { DirectedWorld, Mutation } from "./mutation.ts";

/** A world whose only fault is the final one. */
const CALM: DirectedWorld = { options: { duration: 20_000 }, faults: [] };
/**
 * Two surviving nodes can take the group, and clock drift makes them propose at almost the same
 * time.
 */
const RIVALS: DirectedWorld = {
  options: { duration: 20_000, runners: 3, deadtime: 8000, drift: 0.1 },
  faults: [],
};

export const OUTAGE_MUTATIONS: readonly Mutation[] = [
  {
    number: 127,
    name: "no-resync-from-a-banned-node",
    seeds: 40,
    world: CALM,
    patches: [{
      file: "src/cluster/ownership/resync_first.ts",
      before: "volumes.length === input.volumes.length && nodeIneligibility(source) === null",
      after: "volumes.length === input.volumes.length",
    }],
  },
  {
    number: 128,
    name: "useless-reconnects-never-end",
    seeds: 100,
    world: CALM,
    patches: [{
      file: "src/volume/source/redial.ts",
      before: "const MAX_TIMEOUTS = 2;",
      after: "const MAX_TIMEOUTS = Infinity;",
    }],
  },
  {
    number: 129,
    name: "the-only-member-waits-at-boot",
    seeds: 100,
    world: CALM,
    patches: [{
      file: "src/cluster/ownership/decide.ts",
      before: " && !isOnlyOne)",
      after: ")",
    }],
  },
  {
    number: 130,
    name: "no-extra-time-for-slow-voters",
    seeds: 200,
    world: CALM,
    patches: [{
      file: "src/cluster/register/retry.ts",
      before: "  return 2 * slowest;",
      after: "  return 0;",
    }],
  },
  {
    number: 131,
    name: "vote-latency-is-not-reported",
    seeds: 1,
    test: "tests/cluster/effect_queue_test.ts",
    patches: [{
      file: "src/cluster/effect_queue.ts",
      before: "...granted, voteTime }",
      after: "...granted }",
    }],
  },
  {
    number: 132,
    name: "no-backoff-for-competing-proposers",
    seeds: 400,
    world: RIVALS,
    patches: [{
      file: "src/cluster/register/retry.ts",
      before: "pause + timeForRival(state, attempt)",
      after: "pause",
    }],
  },
  {
    number: 234,
    name: "a-group-stays-with-a-failed-disk",
    seeds: 100,
    world: CALM,
    patches: [{
      file: "src/cluster/groups/drive_group.ts",
      before: "  endWithoutDisk(state, group);\n",
      after: "",
    }],
  },
];
