/** Mutations of the quorum modes for two-node clusters, `fencing` and `survivor`. */

import type { Mutation } from "./mutation.ts";

const ALONE = "src/cluster/register/pair_quorum.ts";
const FENCING = "src/cluster/voters/fencing.ts";

export const MODE_MUTATIONS: readonly Mutation[] = [
  {
    number: 58,
    name: "fences-after-boot",
    seeds: 1,
    // No world detects this, because other rules compensate. A node that boots in a partition knows
    // no chosen record, and a node that reads one learns that its peer is solo.
    test: "tests/cluster/fencing_test.ts",
    patches: [{
      file: "src/cluster/state/pair_state.ts",
      before: "    joint: false,",
      after: "    joint: true,",
    }],
  },
  {
    number: 59,
    name: "unconfirmed-fence-counts",
    seeds: 40,
    // The nodes are partitioned, and most fencing requests fail or lose their reply.
    world: {
      options: { mode: "fencing", witnesses: 0, power: "many", fenceTrouble: 1 },
      faults: [{ at: 40_000, fault: "cut", routes: ["n1-n2"], for: 40_000 }],
    },
    patches: [{
      file: FENCING,
      before: "  if (!confirmed) {\n",
      after: "  if (!confirmed && attempt < 0) {\n",
    }],
  },
  {
    number: 60,
    name: "initdead-ends-the-wait",
    seeds: 200,
    mode: "fencing",
    patches: [{
      file: ALONE,
      before:
        `  if (fencesForQuorum(state.config)) return record.solo === state.self.node && hasListened(state);`,
      after:
        `  if (fencesForQuorum(state.config)) return record.solo === state.self.node && hasListened(state) || !isAlive(peer) && state.now - state.startedAt >= timing.initdead;`,
    }],
  },
  {
    number: 61,
    name: "solo-not-ended",
    seeds: 100,
    mode: "fencing",
    patches: [{
      file: FENCING,
      before: "    return endSolo(state, record, peer);\n",
      after: "    return peer === null ? endSolo(state, record, peer) : undefined;\n",
    }],
  },
  {
    number: 62,
    name: "survivors-share-epochs",
    seeds: 100,
    mode: "survivor",
    patches: [{
      file: "src/cluster/groups/record/record_changes.ts",
      before: `  if (!decidesApart(state.config)) return after + 1;`,
      after: `  if (after >= 0) return after + 1;`,
    }],
  },
  {
    number: 63,
    name: "forced-promotion-keeps-lineage",
    seeds: 20,
    world: {
      options: { mode: "fencing", witnesses: 0, promotes: 1 },
      faults: [
        { at: 40_000, fault: "shutdown", node: "n2", down: 10_000, reboot: false },
        { at: 45_000, fault: "cut", routes: ["n2-*"], for: 60_000 },
        { at: 60_000, fault: "command", node: "n2", command: { type: "promote", group: "web" } },
      ],
    },
    patches: [{
      file: "src/cluster/operator/new_era.ts",
      before: "  return { ...before, epoch, owner, volumes, lineage };",
      after: "  return { ...before, epoch, owner, volumes };",
    }, {
      file: "src/cluster/operator/forced.ts",
      before: "  if (pending.lineage !== null && record?.lineage === pending.lineage) {",
      after: "  if (pending.lineage !== null && record?.owner?.node === state.self.node) {",
    }],
  },
  {
    number: 66,
    name: "first-record-forgets-lineage",
    seeds: 1,
    test: "tests/cluster/after_promotion_test.ts",
    patches: [{
      file: "src/cluster/groups/record/record_changes.ts",
      before: "(isAllGained ? replicaLineage(state, group) : base?.lineage)",
      after: "base?.lineage",
    }],
  },
];
