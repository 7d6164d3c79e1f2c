/** Mutations of the rules for shared volumes. */
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import type { Mutation } from "./mutation.ts";

/** The simulation or test that must detect a mutation. */
type Finder = Pick<Mutation, "seeds" | "world" | "test">;

const BAN_TEST: Finder = { seeds: 1, test: "tests/sim/cut_off_user_test.ts" };
const FAILURES = "cluster/groups/failures/failures.ts";

const [SINGLE, EVERYWHERE] = ["web@n3=data,job1", "web@*=data,job1"];
/** The time of the faults in simulated milliseconds, by which the cluster has started. */
const at = 4000;

/** n1 is the Primary, and n3 has no replica. */
function world(layout: string, ...faults: TimedFault[]): Finder {
  const timing = { keepalive: 250, deadtime: 1000, duration: 6000, think: 60, lasting: true };
  const cluster = { runners: 3, witnesses: 0, power: "many", hotBlocks: 8 } as const;
  return { seeds: 30, world: { options: { ...timing, ...cluster, shared: true, layout }, faults } };
}

const cut = (route: string, time: number | null): TimedFault => ({
  at,
  fault: "cut",
  routes: [route],
  for: time,
});
const power = (node: string, down: number | null): TimedFault => ({
  at,
  fault: "power",
  node,
  down,
});
const delay: TimedFault = {
  at,
  fault: "weather",
  routes: ["n3>n1/r"],
  loss: 0,
  duplication: 0,
  delay: [3000, 3000],
  for: 500,
};
const move: TimedFault = { at, fault: "command", command: { type: "move", group: "@data" } };
const diskFailure: TimedFault = {
  at,
  fault: "diskError",
  node: "n1",
  volume: "data",
  errno: 5,
  for: 3000,
};
const BLACKOUT = world(SINGLE, power("n1", 300), power("n2", 300));
const RELAY_TESTS: Finder = { seeds: 1, test: "tests/attachment/relay_test.ts" };
const ADMISSION_TESTS: Finder = { seeds: 1, test: "tests/attachment/admission_test.ts" };
const PERMIT_TESTS: Finder = { seeds: 1, test: "tests/attachment/read_permit_test.ts" };
const SCENARIOS: Finder = { seeds: 1, test: "tests/sim/shared_test.ts" };
const ADMISSION = "attachment/admission.ts";
const BACKLOG = "attachment/backlog.ts";
const PERMIT = "attachment/read_permit.ts";
const RELAY = "attachment/relay.ts";
const CORE = "cluster/groups/shared_volumes.ts";

/** One row for each mutation. File paths are relative to `src`. */
const ROWS: readonly (readonly [string, Finder, file: string, before: string, after: string])[] = [
  [
    "sent-counts-as-done",
    world(SINGLE, power("n1", 3000)),
    BACKLOG,
    "of this.#parts) this.#transmit(",
    "of this.#parts) (part.entry.request.kind === 1 ? this.#finish : this.#transmit).call(this, ",
  ],
  ["resend-answered-write", RELAY_TESTS, BACKLOG, "this.#parts.delete(seq);", ""],
  ["old-connection-stays", world(SINGLE, delay), ADMISSION, "other.node === from.node", "false"],
  [
    "ended-epoch-stays-attached",
    world(SINGLE, { at, fault: "freeze", node: "n3", for: 4000 }, { ...delay, at: at - 300 }),
    ADMISSION,
    'each.state !== "waiting" && each.state !== "admitted"',
    'each.state !== "waiting"',
  ],
  ["attach-by-known-record", SCENARIOS, CORE, "confirmedAt < since", "false"],
  [
    "old-roster-counts",
    ADMISSION_TESTS,
    ADMISSION,
    "this.#newest?.epoch === this.#volume?.epoch",
    "this.#volume",
  ],
  [
    "serves-with-attachments-missing",
    world(EVERYWHERE, cut("n3-n1/r", 3800)),
    ADMISSION,
    "!this.#presence.isComplete(this.#now)",
    "false",
  ],
  [
    "new-primary-awaits-no-attachment",
    world(EVERYWHERE, cut("n3-n2/r", 3800), move),
    "attachment/presence.ts",
    "?? -Infinity",
    "?? Infinity",
  ],
  ["continuity-kept-when-unclean", BLACKOUT, "volume/history/promotion.ts", "own.unclean || ", ""],
  ["continuity-ignored", BLACKOUT, RELAY, "clients.continuity ??= continuity", "continuity"],
  [
    "continuity-not-replicated",
    SCENARIOS,
    "volume/target/target_link.ts",
    "continuity, sole: null",
    "sole: null",
  ],
  [
    "no-eviction",
    world(EVERYWHERE, power("n3", null)),
    CORE,
    "evictIfLost(state, user)",
    "void user",
  ],
  [
    "relay-never-gives-up",
    world(EVERYWHERE, cut("n3-n1/r", null)),
    CORE,
    "mayGiveUp && ",
    "false && ",
  ],
  ["relay-ignores-the-lease", RELAY_TESTS, RELAY, " || !this.#hasLease))", "))"],
  [
    "primary-stops-before-users",
    SCENARIOS,
    "cluster/groups/stopping/shutdown_plan.ts",
    "isPrimaryGroup(name)",
    "false",
  ],
  [
    "unheard-primary-is-ignored",
    SCENARIOS,
    CORE,
    "...primary.lease.seenGrants.values()",
    "",
  ],
  [
    "local-read-ignores-writes",
    ADMISSION_TESTS,
    ADMISSION,
    "this.permit?.beginWrite(request)",
    "{}",
  ],
  ["local-read-ignores-the-lease", PERMIT_TESTS, PERMIT, "lease.until <= now || ", ""],
  ["local-read-ignores-revocation", PERMIT_TESTS, PERMIT, " === version", " > 0"],
  [
    "local-read-ignores-silence",
    ADMISSION_TESTS,
    "attachment/presence.ts",
    "Math.min(oldest, at)",
    "now",
  ],
  [
    "local-read-of-failed-disk",
    world(EVERYWHERE, diskFailure),
    ADMISSION,
    'volume?.disk === "UpToDate"',
    "volume !== null",
  ],
  [
    "a-cut-off-user-draws-the-group",
    BAN_TEST,
    FAILURES,
    "!awaitsPrimary(ban) ||",
    "true ||",
  ],
  ["a-cut-off-user-stays-banned", BAN_TEST, FAILURES, " || ban.isRestored", ""],
];

export const ATTACHMENT_MUTATIONS: readonly Mutation[] = ROWS.map(
  ([name, finder, file, before, after], index) => ({
    number: 1001 + index,
    name,
    ...finder,
    patches: [{ file: `src/${file}`, before, after }],
  }),
);
