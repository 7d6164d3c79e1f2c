/** Mutations of the volume rules for dirty bits, FLUSH, the storage ID, resync and failed disks. */

import type { Mutation } from "./mutation.ts";
import {
  AWAY_WITHOUT_POWER,
  BUSY_RESYNC,
  growInDoubt,
  LOSES_ITS_CACHE,
  SERVES_FROM_CACHE,
} from "./worlds.ts";

const FLUSHES = "src/volume/requests/flush.ts";
const IN_FLIGHT = "src/volume/requests/operations.ts";
const MEETING = "src/volume/source/resync_handshake.ts";
const PROMOTION = "src/volume/history/promotion.ts";
const ROLES = "src/volume/roles/roles.ts";

/**
 * The code that counts the operations that block a new one, and the code that decrements that
 * count.
 */
const WAITS = `        other.offset < end && op.offset < other.offset + other.length &&
        (writes || other.writes) && shareBlock(op, other)
      ) {
        blockers++;`;
const WAITED_FOR =
  `op.offset < other.offset + other.length && (writes || other.writes) && shareBlock(op, other)
      ) {
        other.blockers--;`;

export const RESYNC_MUTATIONS: readonly Mutation[] = [
  {
    number: 20,
    name: "equal-generations-clear-the-bitmap",
    seeds: 300,
    patches: [{
      file: MEETING,
      before: `    const boundTo = own.peers[PEER] ?? "";\n`,
      after: `    const boundTo = own.peers[PEER] ?? "";
    if (own.generations.current === welcome.generations.current) bitmap.clear(0, layout.blocks);
`,
    }],
  },
  {
    number: 21,
    name: "resync-overtakes-writes",
    seeds: 40,
    world: BUSY_RESYNC,
    patches: [{
      file: "src/volume/copying/block_walk.ts",
      before: "    if (this.table.enter(op)) this.start(op);\n",
      after: "    this.table.enter(op);\n    this.start(op);\n",
    }, {
      file: "src/volume/copying/block_walk.ts",
      before: "  start(op: Op): void {\n",
      after: "  start(op: Op): void {\n    if (op.state === OpState.Running) return;\n",
    }],
  },
  {
    number: 22,
    name: "storage-change-ignored",
    seeds: 40,
    world: LOSES_ITS_CACHE,
    patches: [{
      file: MEETING,
      before: "    if (this.#peerStorage !== null && this.#peerStorage !== welcome.storage) {",
      after: `    if (this.#peerStorage !== null && welcome.storage === "") {`,
    }],
  },
  {
    number: 23,
    name: "flush-skips-the-secondary",
    seeds: 300,
    patches: [{
      file: FLUSHES,
      before:
        "    const may = op.kind === OpKind.LogFlush || !link.syncing && others.includes(link.peerId);",
      after: "    const may = op.kind === OpKind.LogFlush || others.length < 0;",
    }, {
      file: FLUSHES,
      before: "    const everywhere = others.length === 0 ||\n",
      after: "    const everywhere = others.length >= 0 ||\n",
    }],
  },
  {
    number: 24,
    name: "promotion-without-flush",
    seeds: 40,
    world: SERVES_FROM_CACHE,
    patches: [{
      file: ROLES,
      before:
        "    context.whenDrained(() => context.ensureFlushed(() => this.#beginEpoch(command, done)));",
      after: "    context.whenDrained(() => this.#beginEpoch(command, done));",
    }],
  },
  {
    number: 25,
    name: "reconnect-forgets-a-pending-grow",
    seeds: 200,
    // Losing the replication session does not reveal whether the GROW was chosen.
    world: growInDoubt({ at: 44_400, fault: "kill", node: "n2", down: 300 }),
    patches: [{
      file: "src/volume/join_state.ts",
      before: '  return grow === null ? OUT : { at: "doubt", replicaId, grow };',
      after: '  return grow !== -2 ? OUT : { at: "doubt", replicaId, grow };',
    }],
  },
  {
    number: 26,
    name: "unclean-replica-eligible",
    seeds: 20,
    // n2 loses its unflushed writes, and n1, which still has them, stays down.
    world: {
      options: { power: "many", clients: 3, think: 50 },
      faults: [
        { at: 40_000, fault: "power", node: "n2", down: 500 },
        { at: 40_050, fault: "kill", node: "n1", down: 70_000 },
      ],
    },
    patches: [{
      file: "src/cluster/ownership/replica_eligibility.ts",
      before: "  if (!replica.unclean || members.upToDate.length === 1) return null;",
      after: "  if (members.upToDate.length > 0) return null;",
    }],
  },
  {
    number: 27,
    name: "reads-do-not-wait",
    seeds: 200,
    patches: [{
      file: IN_FLIGHT,
      before: WAITS,
      after: `        other.offset < end && op.offset < other.offset + other.length &&
        writes && other.writes && shareBlock(op, other)
      ) {
        blockers++;`,
    }, {
      file: IN_FLIGHT,
      before: WAITED_FOR,
      after:
        `op.offset < other.offset + other.length && writes && other.writes && shareBlock(op, other)
      ) {
        other.blockers--;`,
    }],
  },
  {
    number: 28,
    name: "writes-do-not-wait",
    seeds: 200,
    // Concurrent overlapping writes may be applied in different orders on the two replicas.
    patches: [{
      file: IN_FLIGHT,
      before: WAITS,
      after: `        other.offset < end && op.offset < other.offset + other.length &&
        writes !== other.writes && shareBlock(op, other)
      ) {
        blockers++;`,
    }, {
      file: IN_FLIGHT,
      before: WAITED_FOR,
      after:
        `op.offset < other.offset + other.length && writes !== other.writes && shareBlock(op, other)
      ) {
        other.blockers--;`,
    }],
  },
  {
    number: 29,
    name: "flush-during-resync",
    seeds: 40,
    // The Secondary loses its cache and cannot be resynced, because reads fail on the Primary. The
    // Primary then loses its cache too, and is put in standby mode.
    world: {
      options: {
        power: "many",
        clients: 12,
        think: 50,
        writes: 0.9,
        blocks: 1100,
        hotBlocks: 1000,
      },
      faults: [
        { at: 40_000, fault: "power", node: "n2", down: 300 },
        {
          at: 49_900,
          fault: "diskError",
          node: "n1",
          volume: "data",
          errno: 5,
          reads: true,
          for: 60_000,
        },
        { at: 51_000, fault: "power", node: "n1", down: 6000 },
        {
          at: 51_500,
          fault: "command",
          node: "n2",
          command: { type: "standby", node: "n1", on: true },
        },
      ],
    },
    patches: [{
      file: FLUSHES,
      before:
        "    const may = op.kind === OpKind.LogFlush || !link.syncing && others.includes(link.peerId);",
      after: "    const may = op.kind === OpKind.LogFlush || others.includes(link.peerId);",
    }],
  },
  {
    number: 30,
    name: "log-forgets-unflushed",
    seeds: 40,
    world: AWAY_WITHOUT_POWER,
    patches: [{
      file: FLUSHES,
      before: "this.#log.logFlushed(asOf, peerHas || !hasPeer);",
      after: "this.#log.logFlushed(asOf, peerHas || hasPeer);",
    }],
  },
  {
    number: 31,
    name: "in-sync-set-by-node-name",
    seeds: 300,
    patches: [{
      file: "src/cluster/ownership/replica_eligibility.ts",
      before:
        "  if (!members.upToDate.includes(replica.replicaId)) {\n    return `has no up-to-date replica of volume ${name}`;\n  }\n",
      after:
        '  if (!members.upToDate.some((id) => id.split("-")[1] === facts.node)) {\n    return `has no up-to-date replica of volume ${name}`;\n  }\n',
    }, {
      file: "src/cluster/ownership/replica_eligibility.ts",
      before:
        "  if (replica.generation !== members.generation) {\n    return `has a different data generation of volume ${name}`;\n  }\n",
      after: "",
    }, {
      file: PROMOTION,
      before: `  if (!record.upToDate.includes(replicaId)) return "its replica is out of sync";\n`,
      after: "",
    }, {
      file: PROMOTION,
      before:
        "  if (record.generation !== own.generations.current && record.generation !== own.pending) {\n",
      after: '  if (record.generation === "") {\n',
    }],
  },
  {
    number: 32,
    name: "diskless-replica-stays-in-sync",
    seeds: 300,
    patches: [{
      file: "src/volume/source/diskless.ts",
      before: "    return !this.#context.upToDate.includes(this.#context.replicaId);",
      after: "    return true;",
    }],
  },
  {
    number: 33,
    name: "blank-disk-not-copied",
    seeds: 300,
    patches: [{
      file: "src/volume/history/sync_decision.ts",
      before: `    return { outcome: "full", reason: "the Secondary is a new replica" };`,
      after: `    return byBitmap(source, target, "the Secondary is a new replica");`,
    }],
  },
];
