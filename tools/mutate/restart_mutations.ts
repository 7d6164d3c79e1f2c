/** Mutations of the rules for holds, adoption, the guard, and the shutdown of all agents. */

import type { TimedFault } from "../../src/sim/faults/faults.ts";
import type { Options } from "../../src/sim/ground/options.ts";
import type { DirectedWorld, Mutation } from "./mutation.ts";

const WINDOWS = "src/cluster/register/windows.ts";
const LEASE = "src/cluster/groups/lease/lease.ts";
const ADOPTION = "src/cluster/groups/failures/adoption.ts";
const LIFE = "src/cluster/groups/drive_group.ts";
const SHUTDOWN = "src/cluster/shutdown.ts";

const STORIES = { seeds: 1, test: "tests/cluster/restart_test.ts" };
const GUARDS = { seeds: 1, test: "tests/resource/guard_test.ts" };
const LAST_OUT = { seeds: 1, test: "tests/cluster/staggered_shutdown_test.ts" };

/** Five voters, and a group without a volume, which any data node can take at any time. */
const QUICK = {
  guards: true,
  keepalive: 250,
  deadtime: 1000,
  duration: 14_000,
  runners: 3,
  witnesses: 2,
  volumes: 0,
};

/**
 * The active node restarts in place with a hold that only the witnesses granted, and does not
 * return in time.
 */
function held(options: Partial<Options>, ...more: TimedFault[]): Pick<Mutation, "seeds" | "world"> {
  const faults: TimedFault[] = [
    { at: 6500, fault: "cut", routes: ["n1-n2", "n1-n3"], for: null },
    { at: 7000, fault: "restart", node: "n1", down: 6000 },
  ];
  return { seeds: 20, world: { options: { ...QUICK, ...options }, faults: [...faults, ...more] } };
}

/**
 * The restarted agent's machine is frozen, including its clock, while other nodes take and release
 * the group.
 */
const ASLEEP: DirectedWorld = {
  options: QUICK,
  faults: [
    { at: 6000, fault: "kill", node: "n1", down: 10 },
    { at: 6010.01, fault: "freeze", node: "n1", for: 5000 },
    { at: 8000, fault: "command", node: "w1", command: { type: "standby", node: "n3", on: true } },
    { at: 9000, fault: "command", node: "w1", command: { type: "standby", node: "n2", on: true } },
  ],
};

export const RESTART_MUTATIONS: readonly Mutation[] = [
  {
    number: 201,
    name: "window-per-incarnation",
    ...STORIES,
    patches: [
      {
        file: WINDOWS,
        before: "set(owner.node, end)",
        after: "set(owner.node + owner.incarnation, end)",
      },
      {
        file: WINDOWS,
        before: "{ node }: NodeIncarnation",
        after: "{ node, incarnation }: NodeIncarnation",
      },
      { file: WINDOWS, before: "?.get(node)", after: "?.get(node + incarnation)" },
    ],
  },
  {
    number: 202,
    name: "window-shortened",
    ...STORIES,
    patches: [{
      file: WINDOWS,
      before: "Math.max(windowEnd(state, group, owner), now + length)",
      after: "now + length",
    }],
  },
  {
    number: 203,
    name: "hold-forgotten",
    ...held({}, { at: 7300, fault: "kill", node: "w1", down: 50 }),
    patches: [{
      file: "src/cluster/cluster.ts",
      before: "Math.max(deadtime, hold)",
      after: "deadtime",
    }],
  },
  {
    number: 204,
    name: "held-lease-as-long-as-window",
    ...held({ drift: 0.1 }),
    patches: [{
      file: LEASE,
      before: "leaseWithin(window)",
      after: "window",
    }],
  },
  {
    number: 207,
    name: "adopts-stale-leftovers",
    seeds: 20,
    world: ASLEEP,
    patches: [{
      file: ADOPTION,
      before: "record.owner?.node === state.self.node && epoch === group.leftoverEpoch",
      after: "epoch > 0",
    }],
  },
  {
    number: 208,
    name: "adoption-ignores-the-epoch",
    ...STORIES,
    patches: [{ file: ADOPTION, before: " && epoch === group.leftoverEpoch", after: "" }],
  },
  {
    number: 209,
    name: "adopts-at-the-accept",
    ...STORIES,
    patches: [{
      file: "src/cluster/groups/proposals.ts",
      before: '  if (change.purpose === "take") warmUp(state, group);',
      after:
        '  if (change.purpose === "take" && typeof group.leftoverEpoch === "number") state.effects.push({ type: "start", group: group.config.name, record: knownGroup(state, group)! });',
    }],
  },
  {
    number: 210,
    name: "adopts-without-lease",
    ...STORIES,
    patches: [{
      file: LIFE,
      before: '"taken" && holdsLease(state, group)',
      after: '"taken" && (typeof group.leftoverEpoch === "number" || holdsLease(state, group))',
    }],
  },
  {
    number: 211,
    name: "release-despite-leftovers",
    ...STORIES,
    patches: [{
      file: "src/cluster/groups/stopping/stop_group.ts",
      before: " && group.leftoverEpoch === null && !",
      after: " && !",
    }],
  },
  {
    number: 212,
    name: "endless-crash-loop",
    ...STORIES,
    patches: [{
      file: "src/resource/guard/crash_loop.ts",
      before: "CRASH_LOOP = 4",
      after: "CRASH_LOOP = Infinity",
    }],
  },
  {
    number: 213,
    name: "voter-exits-during-a-hold",
    ...STORIES,
    patches: [{
      file: SHUTDOWN,
      before: "  if (now < state.acceptor.hold.until) return;\n",
      after: "",
    }],
  },
  {
    number: 214,
    name: "new-voter-knows-no-hold",
    ...STORIES,
    patches: [{ file: WINDOWS, before: "Math.max(deadtime, HOLD)", after: "deadtime" }],
  },
  {
    number: 215,
    name: "guard-extends-an-expired-lease",
    ...GUARDS,
    patches: [{
      file: "src/resource/guard/group_guard.ts",
      before: "this.#lease = until;",
      after: "this.#lease = until && Math.max(until, boottimeMs() + 40);",
    }],
  },
  {
    number: 216,
    name: "renewed-after-firing",
    ...GUARDS,
    patches: [{
      file: "src/resource/guard/cell.ts",
      before: "return before > DISMISSED &&",
      after: "return before !== 0n &&",
    }],
  },
  {
    number: 217,
    name: "renewed-without-lease",
    ...GUARDS,
    patches: [{
      file: "src/resource/guard/group_guard.ts",
      before: "Math.min(this.#lease, most)",
      after: "Math.min(this.#lease || most, most)",
    }],
  },
  {
    number: 218,
    name: "needed-voter-exits",
    ...LAST_OUT,
    patches: [{ file: SHUTDOWN, before: "= isNeeded(state) ||", after: "= false ||" }],
  },
  {
    number: 219,
    name: "voter-exits-without-waiting",
    ...LAST_OUT,
    patches: [{ file: SHUTDOWN, before: "return timing.keepalive;", after: "return 0;" }],
  },
  {
    number: 220,
    name: "shutdown-waits-for-a-sole-owner",
    ...LAST_OUT,
    patches: [{
      file: SHUTDOWN,
      before: "(mayBeSole(record) ? 1 : 3)",
      after: "(mayBeSole(record) ? Infinity : 3)",
    }],
  },
  {
    number: 221,
    name: "stopping-node-takes-a-group",
    ...LAST_OUT,
    patches: [{
      file: "src/cluster/groups/proposals.ts",
      before: '"take" || state.shutdown',
      after: '"take"',
    }, {
      file: "src/cluster/ownership/candidates.ts",
      before: 'facts.phase === "stopping"',
      after: "false",
    }],
  },
  {
    number: 222,
    name: "shrinks-while-stopping",
    ...LAST_OUT,
    patches: [{
      file: "src/cluster/groups/in_sync_set.ts",
      before: ' && state.phase !== "stopping"',
      after: "",
    }],
  },
  {
    number: 223,
    name: "shutdown-waits-only-for-leases",
    ...LAST_OUT,
    patches: [{
      file: SHUTDOWN,
      before: "!== undefined) return true;",
      after: "!== undefined) return true;\n    else return false;",
    }],
  },
  {
    number: 224,
    name: "stopping-replica-stays",
    ...LAST_OUT,
    patches: [{
      file: SHUTDOWN,
      before: "group.volumes.some(({ name }) => state.replicas.has(name))",
      after: "false",
    }],
  },
];
