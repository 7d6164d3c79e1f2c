/**
 * Mutations of the lease rules: grants, when a group may be taken, and how long it may be served.
 */

import type { Mutation } from "./mutation.ts";
import { GRANTED_AFTER_THE_PROMISE, growInDoubt, ONLY_THE_WITNESS_RETURNS } from "./worlds.ts";

const ACCEPTOR = "src/cluster/register/acceptor.ts";
const WINDOWS = "src/cluster/register/windows.ts";
const LEASE = "src/cluster/groups/lease/lease.ts";

export const LEASE_MUTATIONS: readonly Mutation[] = [
  {
    number: 46,
    name: "grant-after-the-vote",
    seeds: 20,
    world: ONLY_THE_WITNESS_RETURNS,
    patches: [{
      file: ACCEPTOR,
      before: "record?.epoch === epoch && sameIncarnation(record.owner, run)",
      after: "record !== null",
    }],
  },
  {
    number: 47,
    name: "refusal-at-prepare-only",
    seeds: 20,
    world: GRANTED_AFTER_THE_PROMISE,
    patches: [{
      file: ACCEPTOR,
      before: `      const why = refusesTakes(state, register, takes, value.owner?.node ?? "");
      if (why) return refuse(why, undefined, takes);
`,
      after: "",
    }],
  },
  {
    number: 48,
    name: "own-vote-unchecked",
    seeds: 300,
    // The node also proposes the take early, at a time when its own voter would have refused it.
    patches: [{
      file: WINDOWS,
      before: "  if (taker === takes.node) return null;\n",
      after: "  if (taker === takes.node || taker === state.self.node) return null;\n",
    }, {
      file: WINDOWS,
      before: "  return takes.node === state.self.node ? 0 : refusalLasts(state, group, takes);",
      after: "  return takes.node !== undefined ? 0 : refusalLasts(state, group, takes);",
    }, {
      file: "src/cluster/groups/lease/owner_loss.ts",
      before: `  if (peer.liveness === "dead") return peer.lastHeard + deadtime;`,
      after: `  if (peer.liveness !== "alive") return peer.lastHeard;`,
    }],
  },
  {
    number: 49,
    name: "no-wait-after-voter-restart",
    seeds: 20,
    // The witness restarts and forgets its grants, just before the other node tries to take the
    // group.
    world: {
      options: {},
      faults: [
        { at: 40_000, fault: "cut", routes: ["n1-n2"], for: 30_000 },
        { at: 44_500, fault: "cut", routes: ["w1>n1"], for: 20_000 },
        { at: 44_500, fault: "kill", node: "w1", down: 200 },
      ],
    },
    patches: [{
      file: WINDOWS,
      before: `  if (now < acceptor.restartedUntil) return "restarted";\n`,
      after: "",
    }, {
      // Also remove the short delay before asking a restarted voter, because safety must not depend
      // on it.
      file: "src/cluster/ownership/decide.ts",
      before: "input.quorumFor < input.delayPerRank",
      after: "input.quorumFor < 0",
    }],
  },
  {
    number: 50,
    name: "lease-from-receipt",
    seeds: 300,
    patches: [{
      file: LEASE,
      before:
        "    addVote(state, group, peer.node, sent, heartbeat.votersVersion ?? 0, given.window);",
      after:
        "    addVote(state, group, peer.node, state.now, heartbeat.votersVersion ?? 0, given.window);",
    }],
  },
  {
    number: 51,
    name: "lease-too-long",
    seeds: 400,
    patches: [{
      file: "src/cluster/state/cluster_state.ts",
      before: "return 0.8 * window;",
      after: "return 0.9 * window;",
    }],
  },
  {
    number: 52,
    name: "release-while-running",
    seeds: 50,
    patches: [{
      file: "src/cluster/groups/stopping/stop_group.ts",
      before: 'transition(group, { type: "stopResources" });',
      after: 'transition(group, { type: "release" });',
    }],
  },
  {
    number: 53,
    name: "grant-to-a-deaf-owner",
    seeds: 300,
    patches: [{
      file: ACCEPTOR,
      before: "  if (sent === null || state.now - sent > state.timing.warntime) return;\n",
      after: "  if (sent === undefined) return;\n",
    }],
  },
  {
    number: 54,
    name: "refusal-by-own-record",
    seeds: 300,
    patches: [{
      file: WINDOWS,
      before:
        `  return now < windowEnd(state, register.slice("group:".length), takes) ? "granted" : null;`,
      after:
        `  const own = acceptor.accepted.get(register)?.proposal.value as GroupRecord | undefined;
  const heard = own?.owner ? state.membership.peers.get(own.owner.node) : undefined;
  if (heard?.liveness === "alive" && heard.node !== taker) return "granted";
  return now < windowEnd(state, register.slice("group:".length), takes) ? "granted" : null;`,
    }],
  },
  {
    number: 55,
    name: "grant-ignores-incarnation",
    seeds: 300,
    patches: [{
      file: ACCEPTOR,
      before: `  for (const [group, epoch] of Object.entries(heartbeat.asks)) {
    grant(state, group, owner, epoch, seq, prepareWindow(state, heartbeat.hold));`,
      after: `  for (const group of state.groups.keys()) {
    const value = state.acceptor.accepted.get(groupRegister(group))?.proposal.value;
    if (value === undefined || isClusterRecord(value)) continue;
    if (value.owner?.node === owner.node) grant(state, group, value.owner, value.epoch, seq, state.timing.deadtime);`,
    }],
  },
  {
    number: 56,
    name: "sole-while-grow-in-doubt",
    seeds: 100,
    // The mutation keeps the sole mark until the GROW is known to be chosen.
    world: growInDoubt(),
    patches: [{
      file: "src/volume/source/joining.ts",
      before: "      context.superblock.update({ sole: null }, () => {",
      after: "      context.superblock.update({}, () => {",
    }, {
      file: LEASE,
      before: `    !group.memberRequests.some(({ kind }) => kind === "grow") &&\n`,
      after: "",
    }, {
      file: "src/cluster/groups/in_sync_set.ts",
      before: `    if (state.replicas.get(volume)?.sole === group.epoch) return "wait";\n`,
      after: "",
    }],
  },
  {
    number: 57,
    name: "thaw-without-grants",
    seeds: 20,
    world: ONLY_THE_WITNESS_RETURNS,
    // A frozen owner counts any acknowledged heartbeat as a grant, even if the voter has since
    // accepted a new owner.
    patches: [{
      file: LEASE,
      before: "  for (const [name, given] of Object.entries(heartbeat.grants)) {\n",
      after: `  const heard = heartbeat.heard[state.self.node];
  for (const group of state.groups.values()) {
    const sent = heard?.incarnation === state.self.incarnation ? sendingTime(state, heard.seq) : null;
    if (group.lease.frozenSince === null || !isServing(group) || sent === null) continue;
    addVote(state, group, peer.node, sent, heartbeat.votersVersion ?? 0);
  }
  for (const [name, given] of Object.entries(heartbeat.grants)) {
`,
    }],
  },
  {
    number: 64,
    name: "no-shrink-on-announced-stop",
    seeds: 100,
    patches: [{
      file: "src/cluster/groups/in_sync_set.ts",
      before: `      const reason = holder?.heartbeat?.phase === "stopping"`,
      after: `      const reason = holder?.heartbeat?.phase === undefined && holder !== undefined`,
    }],
  },
  {
    number: 65,
    name: "write-back-unchecked",
    seeds: 20,
    // Only the proposer's own voter accepts a take. The restarted witness then reads that value and
    // writes it back.
    world: {
      options: {},
      faults: [
        { at: 40_000, fault: "cut", routes: ["n1-n2"], for: 30_000 },
        { at: 47_000, fault: "cut", routes: ["w1>n1"], for: 20_000 },
        { at: 47_000, fault: "kill", node: "w1", down: 300 },
      ],
    },
    patches: [{
      file: ACCEPTOR,
      before: "    if (takes && !isClusterRecord(value)) {",
      after: "    if (takes && !isClusterRecord(value) && ballot.node === value.owner?.node) {",
    }, {
      // Also remove the early refusal at PREPARE, which only makes such values rare.
      file: ACCEPTOR,
      before: "    const why = refusesTakes(state, register, message.takes, ballot.node);\n",
      after: "    const why = null as null | ReturnType<typeof refusesTakes>;\n",
    }],
  },
];
