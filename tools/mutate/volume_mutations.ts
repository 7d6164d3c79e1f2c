/** Mutations of the volume rules for the write path, JOIN, promotion, release and durability. */

import type { Mutation, Patch } from "./mutation.ts";
import {
  FAILOVER_AFTER_PARTIAL_WRITE,
  growInDoubt,
  JOINS_THEN_POWER,
  LATE_FRAMES,
  LATE_IO,
  oldPrimaryReconnects,
  RELEASE_UNANSWERED,
  SLOW_JOIN,
  SLOW_LOG,
} from "./worlds.ts";

const CONTEXT = "src/volume/context.ts";
const JOINING = "src/volume/source/joining.ts";
const PROMOTION = "src/volume/history/promotion.ts";
const ROLES = "src/volume/roles/roles.ts";
const OBJECTION = "src/volume/target/hello_check.ts";
const TARGET = "src/volume/target/target_link.ts";
const WRITES = "src/volume/requests/write.ts";

/** Disables a second safeguard, which prevents a resync from overwriting a diverged replica. */
const GENERATIONS: Patch = {
  file: "src/volume/history/sync_decision.ts",
  before: `    return { outcome: "split-brain", reason, tracked: bound };`,
  after: "    return byBitmap(source, target, reason);",
};

export const VOLUME_MUTATIONS: readonly Mutation[] = [
  {
    number: 1,
    name: "replica-ignores-epoch",
    seeds: 20,
    world: oldPrimaryReconnects(),
    patches: [{
      file: OBJECTION,
      before: `  if (hello.epoch < newestEpoch) {`,
      after: `  if (newestEpoch < 0) {`,
    }, {
      file: OBJECTION,
      before: `  if (role === "Primary" && hello.epoch <= context.epoch) {`,
      after: `  if (role === "Primary" && newestEpoch < 0) {`,
    }, GENERATIONS],
  },
  {
    number: 2,
    name: "answer-before-replica",
    seeds: 50,
    patches: [{
      file: WRITES,
      before:
        `    if (init.protocol !== "A" || op.answered || op.fua || detach !== Detach.No) return;`,
      after: "    if (op.answered || op.fua || detach !== Detach.No) return;",
    }],
  },
  {
    number: 3,
    name: "grow-with-dirty-bits",
    seeds: 100,
    patches: [{
      file: JOINING,
      before: "    if (!link.streaming || link.syncing || at ===",
      after: "    if (!link.streaming || at ===",
    }, {
      file: JOINING,
      before: "if (bitmap.count > 0) {",
      after: "if (false) {",
    }],
  },
  {
    number: 4,
    name: "joined-before-consistent",
    seeds: 20,
    world: SLOW_JOIN,
    patches: [{
      file: TARGET,
      before: `        context.superblock.update({
          generations: message.generations,
          inconsistent: false,`,
      after: `        this.#send({ type: "JOINED", session, epoch: message.epoch });
        context.superblock.update({
          generations: message.generations,
          inconsistent: false,`,
    }],
  },
  {
    number: 5,
    name: "join-without-flush",
    seeds: 40,
    world: JOINS_THEN_POWER,
    patches: [{
      file: TARGET,
      before: `      context.flushDisk(() => {
        if (link !== this.#link) return;
        context.superblock.update({`,
      after: `      ((go: () => void) => go())(() => {
        if (link !== this.#link) return;
        context.superblock.update({`,
    }, {
      // Also skip the resync's own flushes, which would leave the JOIN almost nothing to flush.
      file: "src/volume/copying/resync.ts",
      before: `    op.localDone = true;
    this.#host.send(op);`,
      after: `    op.localDone = true;
    op.peer = PeerState.Sent;
    this.checkpointed(op);`,
    }],
  },
  {
    number: 6,
    name: "joining-does-not-count",
    seeds: 20,
    world: growInDoubt({ at: 44_400, fault: "kill", node: "n2", down: 300 }),
    patches: [{
      file: CONTEXT,
      before: "    if (joining !== null && !others.includes(joining)) others.push(joining);\n",
      after: "",
    }],
  },
  {
    number: 7,
    name: "shrink-counts-when-asked",
    seeds: 200,
    patches: [{
      file: JOINING,
      before: "    this.#shrinkAsked = version;\n",
      after: `    this.#shrinkAsked = version;
    this.#context.others = this.#context.others.filter((one) => one !== replicaId);
`,
    }],
  },
  {
    number: 8,
    name: "shrink-without-register",
    seeds: 100,
    patches: [{
      file: WRITES,
      before: "    if (others.length === 0) return true;\n",
      after: "    if (others.length === 0 || !this.#link.streaming) return true;\n",
    }],
  },
  {
    number: 9,
    name: "shrink-in-own-acceptor-counts",
    seeds: 300,
    patches: [{
      file: "src/cluster/groups/tenure.ts",
      before: `  const record = knownGroup(state, group);
  if (record === null) return;
  const mine = sameIncarnation(record.owner, state.self);
  const ownEpoch`,
      after: `  const known = knownGroup(state, group);
  const own = state.acceptor.accepted.get(group.register)?.proposal.value as typeof known;
  const record = own && known && own.version > known.version && own.epoch === known.epoch &&
      sameIncarnation(own.owner, state.self)
    ? own
    : known;
  if (record === null) return;
  const mine = sameIncarnation(record.owner, state.self);
  const ownEpoch`,
    }],
  },
  {
    number: 10,
    name: "promote-a-non-member",
    seeds: 100,
    patches: [{
      file: "src/cluster/ownership/replica_eligibility.ts",
      before:
        "  if (!members.upToDate.includes(replica.replicaId)) {\n    return `has no up-to-date replica of volume ${name}`;\n  }\n",
      after: "",
    }, {
      file: "src/cluster/ownership/replica_eligibility.ts",
      before:
        "  if (replica.generation !== members.generation) {\n    return `has a different data generation of volume ${name}`;\n  }\n",
      after: "",
    }],
  },
  {
    number: 11,
    name: "replica-epoch-not-durable",
    seeds: 20,
    // The new Primary restarts without its voter's state, and cannot ask which epoch is chosen.
    world: oldPrimaryReconnects(
      { at: 69_000, fault: "voterLoss", node: "n2", rot: null, down: 1400 },
      { at: 69_000, fault: "cut", routes: ["n2-w1/0"], for: 25_000 },
    ),
    patches: [{
      file: ROLES,
      before: `    superblock.update({
      epoch,
      ...historyAfter`,
      after: `    superblock.update({
      ...historyAfter`,
    }, GENERATIONS],
  },
  {
    number: 12,
    name: "failover-keeps-the-in-sync-set",
    seeds: 100,
    world: FAILOVER_AFTER_PARTIAL_WRITE,
    patches: [{
      file: "src/cluster/groups/record/record_changes.ts",
      before: "  const keeps = base !== null && base.owner === null && forced === undefined;",
      after: "  const keeps = base !== null && forced === undefined;",
    }],
  },
  {
    number: 13,
    name: "log-ignored-at-start",
    seeds: 200,
    patches: [{
      file: "src/volume/roles/opening.ts",
      before: "  for (const extent of metadata.logExtents) {\n",
      after: "  for (const extent of metadata.logExtents.slice(0, 0)) {\n",
    }],
  },
  {
    number: 14,
    name: "log-entry-after-send",
    seeds: 100,
    world: SLOW_LOG,
    patches: [{
      file: WRITES,
      before: "    if (detach !== Detach.No || this.#log.acquire(op)) this.logged(op);",
      after:
        "    if (detach !== Detach.No || this.#log.acquire(op) || !this.#log.starved) this.logged(op);",
    }],
  },
  {
    number: 15,
    name: "sole-mark-stays-at-grow",
    seeds: 50,
    patches: [{
      file: JOINING,
      before: "      context.superblock.update({ sole: null }, () => {",
      after: "      context.superblock.update({}, () => {",
    }],
  },
  {
    number: 16,
    name: "primary-resumes-without-sole-mark",
    seeds: 200,
    patches: [{
      file: "src/volume/report.ts",
      before: "    sole: soleValid ? own.sole!.epoch : null,",
      after:
        `    sole: soleValid ? own.sole!.epoch : context.role === "Secondary" ? own.epoch : null,`,
    }, {
      file: PROMOTION,
      before:
        "  const resumes = command.epoch === own.epoch && own.sole?.epoch === command.epoch &&",
      after:
        "  if (command.epoch === own.epoch) return null;\n  const resumes = command.epoch === own.epoch && own.sole?.epoch === command.epoch &&",
    }],
  },
  {
    number: 17,
    name: "release-resumes",
    seeds: 20,
    world: RELEASE_UNANSWERED,
    patches: [{
      file: "src/cluster/groups/stopping/stop_group.ts",
      before: `  transition(group, { type: "release" });
  dropLease(state, group);
}`,
      after: `  transition(group, { type: "release" });
}`,
    }, {
      file: "src/cluster/groups/proposals.ts",
      before: `  if (group.phase === "releasing") resumeProposal(state, register);
`,
      after: `  if (group.phase === "releasing") resumeProposal(state, register);
  const { attempt } = register;
  const unanswered = attempt?.phase === "accept" &&
    state.now - attempt.acceptSentAt >= state.timing.keepalive / 4;
  if (group.phase === "releasing" && unanswered) group.lifecycle = { ...group.lifecycle, phase: "taken" };
`,
    }, {
      file: PROMOTION,
      before:
        "  const resumes = command.epoch === own.epoch && own.sole?.epoch === command.epoch &&",
      after:
        "  if (command.epoch === own.epoch) return null;\n  const resumes = command.epoch === own.epoch && own.sole?.epoch === command.epoch &&",
    }],
  },
  {
    number: 18,
    name: "no-session-check",
    seeds: 20,
    world: LATE_FRAMES,
    patches: [{
      file: TARGET,
      before: "    if (session !== this.#session || !this.#ready || failure !== null) {",
      after: "    if (!this.#ready || failure !== null) {",
    }],
  },
  {
    number: 19,
    name: "own-io-not-drained",
    seeds: 40,
    world: LATE_IO,
    patches: [{
      file: ROLES,
      before: "    context.whenDrained(() => this.#finishDemotion(false, done));",
      after: "    this.#finishDemotion(false, done);",
    }, {
      file: TARGET,
      before: `        context.whenDrained(() => {
          const { epoch,`,
      after: `        ((go: () => void) => go())(() => {
          const { epoch,`,
    }],
  },
];
