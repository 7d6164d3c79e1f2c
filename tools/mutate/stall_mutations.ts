/** Mutations of the rule by which a Primary stops waiting for a silent passive node. */

import type { Mutation } from "./mutation.ts";

const CORE = "src/cluster/groups/record/silent_peer.ts";
const LINK = "src/volume/source/link_watch.ts";

export const STALL_MUTATIONS: readonly Mutation[] = [
  {
    number: 1901,
    name: "clients-wait-until-the-passive-node-is-dead",
    seeds: 5,
    theme: "stalls",
    patches: [{
      file: "src/cluster/groups/record/replica_orders.ts",
      before: "? hasFallenSilent(state, group, peer)",
      after: "? false",
    }],
  },
  {
    number: 1902,
    name: "short-stalls-are-not-tolerated",
    seeds: 20,
    theme: "stalls",
    patches: [{ file: CORE, before: "Math.max(deadtime / 6,", after: "Math.min(deadtime / 6," }],
  },
  {
    number: 1903,
    name: "an-isolated-primary-blames-its-peer",
    seeds: 20,
    theme: "stalls",
    patches: [{ file: CORE, before: " && grantedAt > lastHeard + timing.keepalive", after: "" }],
  },
  ...([
    [1904, "a-restart-in-place-counts-as-silence", " || heartbeat.hold !== undefined"],
    [1905, "a-switchover-drops-its-silent-target", " || isLeaving(group)"],
    [1906, "a-migration-drops-its-silent-target", "  if (isMigrating(heartbeat)) return false;\n"],
  ] as const).map(([number, name, before]) => ({
    number,
    name,
    seeds: 1,
    test: "tests/cluster/passive_loss_test.ts",
    patches: [{ file: CORE, before, after: "" }],
  })),
  {
    number: 1907,
    name: "a-slow-flush-counts-as-silence",
    seeds: 1,
    test: "tests/volume/dead_peer_test.ts",
    patches: [{ file: LINK, before: "this.#noticeSilence() ||", after: "" }],
  },
];
