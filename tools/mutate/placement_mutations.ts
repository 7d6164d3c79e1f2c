/** Mutations of the rules for named checks, for client networks and for the instances of a group. */

import type { Mutation } from "./mutation.ts";

/** The simulation or test that must detect a mutation. */
type Finder = Pick<Mutation, "seeds" | "theme" | "test">;

const CHECK_WORLDS: Finder = { seeds: 300, theme: "checks" };
const INSTANCE_WORLDS: Finder = { seeds: 600, theme: "instances" };
const CABLE_WORLDS: Finder = { seeds: 100, theme: "cables" };
const UPLINK_WORLDS: Finder = { seeds: 300, theme: "uplinks" };
const CHECKS: Finder = { seeds: 1, test: "tests/cluster/checks_test.ts" };
const CABLES: Finder = { seeds: 1, test: "tests/cluster/client_network_test.ts" };
const INSTANCES: Finder = { seeds: 1, test: "tests/cluster/instances_test.ts" };
const DOUBTS: Finder = { seeds: 1, test: "tests/cluster/doubtful_nodes_test.ts" };

const DECIDE = "ownership/decide.ts";
const CANDIDATES = "ownership/candidates.ts";
const RESERVATIONS = "register/reservations.ts";
const INTERFACES = "groups/conditions/interface_faults.ts";
const BOTH = "isInstance(group) && isInstance(reservation.group)";

/** One row for each mutation. File paths are relative to `src/cluster`. */
const ROWS: readonly (readonly [string, Finder, file: string, before: string, after: string])[] = [
  ["a-failing-owner-stays", CHECK_WORLDS, DECIDE, "own.rating.failed !== undefined", "false"],
  ["a-failing-node-takes", CHECK_WORLDS, CANDIDATES, "if (failed !== undefined)", "if (false)"],
  ["check-weights-are-ignored", CHECK_WORLDS, CANDIDATES, "facts?.rating.penalty ?? 0", "0"],
  ["an-unchecked-node-takes", CHECKS, CANDIDATES, "if (pending !== undefined)", "if (false)"],
  ["no-resync-from-a-failing-node", CHECKS, "ownership/resync_first.ts", ", failed: undefined", ""],
  [
    "a-failing-node-fences-first",
    CHECKS,
    "voters/fence_time.ts",
    "ratesWorse(state, group, peer)",
    "false",
  ],
  ["an-instance-reserves-nothing", INSTANCE_WORLDS, RESERVATIONS, BOTH, BOTH.replace("&&", "||")],
  ["instances-exclude-each-other", INSTANCES, RESERVATIONS, BOTH, "false"],
  [
    "after-every-instance",
    INSTANCES,
    "groups/placement/start_order.ts",
    "!isForeignInstance(name, node)",
    "true",
  ],
  [
    "an-instance-makes-a-node-active",
    INSTANCES,
    "voters/fence_time.ts",
    "!isInstance(config.name)",
    "true",
  ],
  [
    "a-move-outranks-the-score",
    CHECKS,
    "groups/placement/colocation.ts",
    "isBest ? claim",
    "true ? claim",
  ],
  [
    "lost-carrier-is-ignored",
    CABLE_WORLDS,
    INTERFACES,
    'fault = "no-carrier"',
    'fault = "silent"',
  ],
  ["an-isolated-owner-stays", CABLE_WORLDS, INTERFACES, "= outage.isAlone ||", "= false ||"],
  [
    "a-disconnected-owner-shrinks",
    CABLES,
    "groups/in_sync_set.ts",
    "delaysShrink(state, group, request)",
    "false",
  ],
  [
    "a-disconnected-owner-retakes",
    CABLES,
    DECIDE,
    "DISCONNECTED_WAIT = 10",
    "DISCONNECTED_WAIT = 0",
  ],
  [
    "asynchronous-writes-are-discarded",
    CABLES,
    "groups/stopping/lost_replication.ts",
    'protocol === "A"',
    "!protocol",
  ],
  [
    "a-shrink-awaits-no-evidence",
    UPLINK_WORLDS,
    "groups/stopping/lost_replication.ts",
    "awaitsEvidence(state, group, request, target)",
    "false",
  ],
  [
    "a-primary-ignores-its-users",
    UPLINK_WORLDS,
    "groups/conditions/followed_users.ts",
    "isPrimaryGroup(config.name) ?",
    "false ?",
  ],
  [
    "a-partner-draws-to-a-second-primary",
    { seeds: 100, theme: "roles" },
    "groups/placement/colocation.ts",
    "isRooted = mayStay",
    "isRooted = false",
  ],
  ["a-doubtful-node-is-awaited", DOUBTS, DECIDE, "whyDoubtful(input, first) !== null", "false"],
  ["a-doubtful-node-blocks-retries", DOUBTS, DECIDE, "whyDoubtful(input, node) === null", "true"],
  ["a-node-without-the-group-receives-it", DOUBTS, CANDIDATES, "!facts?.lacksGroup", "true"],
];

export const PLACEMENT_MUTATIONS: readonly Mutation[] = ROWS.map(
  ([name, finder, file, before, after], index) => ({
    number: 861 + index,
    name,
    ...finder,
    patches: [{ file: `src/cluster/${file}`, before, after }],
  }),
);
