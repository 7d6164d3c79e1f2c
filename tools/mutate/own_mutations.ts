/**
 * Mutations of rules that the protocol's list omits, and mutations that restore bugs found in this
 * project.
 */

import type { Mutation } from "./mutation.ts";
import {
  BUSY_RELEASE,
  CHURN,
  COPIED_DISK,
  MOVES,
  RESTORED_DISK,
  RESTORED_VOTER,
  RETAKES,
  UNANNOUNCED_CHANGE,
} from "./worlds.ts";

const ACCEPTOR = "src/cluster/register/acceptor.ts";
const GROWTH = "src/volume/size/growth.ts";

export const OWN_MUTATIONS: readonly Mutation[] = [
  {
    number: 101,
    name: "ballots-of-two-nodes-tie",
    seeds: 200,
    patches: [{
      file: "src/protocol/ballot.ts",
      before:
        "  if (a.node !== b.node) return a.node < b.node ? -1 : 1;\n  return a.incarnation - b.incarnation;",
      after: "  return 0 * a.incarnation;",
    }],
  },
  {
    number: 102,
    name: "accept-not-durable",
    seeds: 200,
    patches: [{
      file: ACCEPTOR,
      before: `    emit(state, { type: "persist", record: tagged });\n`,
      after: "",
    }],
  },
  {
    number: 103,
    name: "take-keeps-the-epoch",
    seeds: 50,
    patches: [{
      file: "src/cluster/groups/record/record_changes.ts",
      before: "    const epoch = nextEpoch(state, highestEpoch(state, group, base));",
      after: "    const epoch = Math.max(highestEpoch(state, group, base), 1);",
    }],
  },
  {
    number: 105,
    name: "address-stays-without-lease",
    seeds: 50,
    patches: [{
      file: "src/cluster/groups/lease/lease.ts",
      before: `    emit(state, { type: "suspend", group: name });\n`,
      after: "",
    }],
  },
  {
    number: 106,
    name: "retake-keeps-the-in-sync-set",
    seeds: 100,
    world: RETAKES,
    patches: [{
      file: "src/cluster/groups/record/record_changes.ts",
      before: "  const keeps = base !== null && base.owner === null && forced === undefined;",
      after:
        "  const keeps = base !== null && forced === undefined && (base.owner === null || base.owner.node === state.self.node);",
    }],
  },
  {
    number: 107,
    name: "change-without-base",
    seeds: 5,
    world: UNANNOUNCED_CHANGE,
    patches: [{
      file: "src/cluster/register/register.ts",
      before: "  if (change !== null && version === change.baseVersion) {\n",
      after: "  if (change !== null) {\n",
    }],
  },
  {
    number: 108,
    name: "uncertain-outcome-is-forgotten",
    seeds: 50,
    harmless: "PREPARE verifies the base version of each change (see change-without-base), " +
      "so forgetting an uncertain outcome only costs another round",
    world: CHURN,
    patches: [{
      file: "src/cluster/register/attempts.ts",
      before: "  if (mayBeChosen) register.doubt = true;\n",
      after: "",
    }],
  },
  {
    number: 109,
    name: "lagging-leader",
    seeds: 20,
    // The first node in the file misses three changes of the voters.
    world: {
      options: { witnesses: 3, duration: 160_000 },
      faults: [
        { at: 30_000, fault: "kill", node: "n1", down: 120_000 },
        { at: 50_000, fault: "voterLoss", node: "w1", rot: null, down: 1000 },
        { at: 80_000, fault: "voterLoss", node: "w2", rot: null, down: 1000 },
        { at: 110_000, fault: "voterLoss", node: "w3", rot: null, down: 1000 },
      ],
    },
    patches: [{
      file: "src/cluster/voters/voters.ts",
      before: "      if (known < record.version && !isNews) continue;\n",
      after: "",
    }],
  },
  {
    number: 112,
    name: "release-not-drained",
    seeds: 20,
    world: BUSY_RELEASE,
    patches: [{
      file: "src/volume/roles/roles.ts",
      before: "    if (this.#parts.requests.drained) this.drained();\n    done();\n",
      after: "    this.drained();\n    done();\n",
    }],
  },
  {
    number: 113,
    name: "learned-from-one-voter",
    seeds: 100,
    patches: [{
      file: "src/cluster/register/learner.ts",
      before: "  if (votes < majorityOf(cluster.voters.length)) return;\n",
      after: "  if (votes < 1) return;\n",
    }],
  },
  {
    number: 114,
    name: "grow-stays-in-doubt",
    seeds: 200,
    focus: ["replicationCut", "sessionReset", "shutdown", "stopAll"],
    patches: [{
      file: "src/cluster/groups/in_sync_set.ts",
      before: `      return waited ? plainChange("confirm", record, {}) : "wait";`,
      after: `      return waited && version < 0 ? plainChange("confirm", record, {}) : "wait";`,
    }],
  },
  {
    number: 115,
    name: "release-before-the-stop",
    seeds: 100,
    world: MOVES,
    patches: [{
      file: "src/cluster/register/register.ts",
      before: '    return change.mayAccept?.() ?? true ? { next: "change", change } : WAIT;\n',
      after: '    return { next: "change", change };\n',
    }],
  },
  {
    number: 116,
    name: "no-resync-before-start",
    seeds: 20,
    // One volume's disk fails on the active node, and the other volume's Secondary falls out of
    // sync.
    world: {
      options: { volumes: 2, together: true, clients: 3, think: 100 },
      faults: [
        { at: 40_000, fault: "diskError", node: "n1", volume: "logs", errno: 5, for: 3500 },
        { at: 41_000, fault: "kill", node: "n2", down: 4000 },
        { at: 43_400, fault: "kill", node: "n1", down: 1000 },
      ],
    },
    patches: [{
      file: "src/cluster/ownership/decide.ts",
      before: "able.length > 0 ? [] : resyncPlans(",
      after: "able.length >= 0 ? [] : resyncPlans(",
    }],
  },
  {
    number: 117,
    name: "growth-not-zeroed",
    seeds: 20,
    focus: ["grow"],
    patches: [{
      file: GROWTH,
      before:
        "    yield* zeroes(this.#context, layout.size + (internalMetadata ? layout.bytes : 0), larger.size);\n",
      after: "",
    }],
  },
  {
    number: 118,
    name: "primary-grows-first",
    seeds: 100,
    focus: ["grow", "kill", "replicationCut"],
    patches: [{
      file: "src/volume/size/resizing.ts",
      before: "      if (!this.#context.hasPeer) return this.#commit();\n",
      after: "      if (size > 0) return this.#commit();\n",
    }],
  },
  {
    number: 119,
    name: "growth-not-durable",
    seeds: 200,
    focus: ["grow", "kill", "fuse", "stopAll"],
    patches: [{
      file: GROWTH,
      before: "      else superblock.update({ size }, committed);\n",
      after: "      else committed();\n",
    }],
  },
  {
    number: 120,
    name: "earlier-run-deposes-its-successor",
    seeds: 200,
    patches: [{
      file: "src/cluster/groups/tenure.ts",
      before:
        "  if (ownEpoch && group.servesAsSoleReplica && record.owner?.node === state.self.node) return;\n",
      after: "",
    }, {
      file: "src/cluster/groups/tenure.ts",
      before: "!(ownEpoch && mine)",
      after:
        "!(ownEpoch && (mine || group.servesAsSoleReplica && record.owner?.node === state.self.node))",
    }],
  },
  {
    number: 121,
    name: "join-in-an-epoch-of-an-earlier-run",
    seeds: 800,
    patches: [{
      file: "src/volume/source/joining.ts",
      before: "context.failure !== null || context.resumed",
      after: "context.failure !== null",
    }],
  },
  {
    number: 122,
    name: "copied-disk-is-not-detected",
    seeds: 100,
    world: COPIED_DISK,
    patches: [{
      file: "src/volume/history/replica_identity.ts",
      before: "  if (owner === undefined || owner === node ||",
      after: "  if (owner !== null || owner === node ||",
    }, {
      file: "src/cluster/ownership/copied_disks.ts",
      before: "  return twin === undefined || isOriginal ? null : twin.node;",
      after: "  return twin === undefined || isOriginal || own.epoch >= 0 ? null : twin.node;",
    }],
  },
  {
    number: 123,
    name: "a-restored-voter-votes",
    seeds: 100,
    world: RESTORED_VOTER,
    patches: [{
      file: "src/cluster/voters/restored_voters.ts",
      before: "    isFurther(before, votes.begun, era);",
      after: "    votes.begun < 0;",
    }],
  },
  {
    number: 124,
    name: "an-answer-leaves-before-its-vote-is-durable",
    seeds: 200,
    focus: ["slowVotes", "kill", "pairCut"],
    patches: [{
      file: "src/cluster/effect_queue.ts",
      before: `"rememberFiles"`,
      after: `"rememberFiles", "send"`,
    }],
  },
  {
    number: 125,
    name: "a-lost-lease-waits-for-a-vote",
    seeds: 1,
    test: "tests/cluster/effect_queue_test.ts",
    patches: [{
      file: "src/cluster/effect_queue.ts",
      before: "waits && endsByForce(effect)",
      after: "false && endsByForce(effect)",
    }],
  },
  {
    number: 126,
    name: "restored-disk-may-take-over",
    seeds: 20,
    world: RESTORED_DISK,
    patches: [{
      file: "src/cluster/ownership/replica_eligibility.ts",
      before: "other.mark - replica.mark > 1;",
      after: "other.mark < 0;",
    }],
  },
];
