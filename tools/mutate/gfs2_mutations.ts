/** Mutations of the rules for the membership of GFS2. */
import type { Mutation } from "./mutation.ts";

const SIMULATION = "tests/lockspace/simulation_test.ts";
const MEMBERSHIP = "lockspace/membership.ts";
const ADMISSION = "attachment/admission.ts";
const READ = 'const board = yield* perform("readBoard");';
const ASK = 'const writers = yield* perform("writers");';
const REASON =
  "// In the opposite order, the answer could be older than a mount that the board shows.";

/** One row for each mutation. File paths are relative to `src`. */
const ROWS:
  readonly (readonly [string, file: string, before: string, after: string, test?: string])[] = [
    ["writers-omit-submitted-writes", ADMISSION, "...writes.map(({ from }) => from.node)", ""],
    [
      "frozen-primary-names-writers",
      ADMISSION,
      "roster === null || frozen || ",
      "roster === null || ",
      "tests/attachment/admission_test.ts",
    ],
    [
      "relay-takes-an-old-answer",
      "attachment/relay.ts",
      "question !== this.#question || ",
      "",
      "tests/attachment/relay_test.ts",
    ],
    ["gfs2-writers-before-board", MEMBERSHIP, [READ, REASON, ASK].join("\n  "), ASK + READ],
    [
      "gfs2-reports-without-stop",
      MEMBERSHIP,
      'yield* perform("stop");\n  yield* perform("keepMembers", kept',
      'yield* perform("keepMembers", kept',
    ],
    ["gfs2-starts-without-peers", MEMBERSHIP, "else if (late.length > 0)", "else if (false)"],
    [
      "gfs2-starts-without-own-report",
      MEMBERSHIP,
      "if (late.includes(self))",
      "if (late.includes(self) && (isRunning || late.length > 1))",
    ],
    [
      "gfs2-keeps-a-former-mount",
      MEMBERSHIP,
      " && before[number - 1]!.mount === view[number - 1]!.mount",
      "",
    ],
    ["gfs2-restart-keeps-the-view", MEMBERSHIP, "{ mount: entry.mount, run }", "entry"],
    [
      "gfs2-withdrawal-is-an-unmount",
      MEMBERSHIP,
      'if (kernel === "withdrawn") return "withdrawn";',
      "",
    ],
    [
      "gfs2-former-mount-stays",
      MEMBERSHIP,
      "view.some(isFormer)",
      "false",
    ],
    [
      "gfs2-former-number-stays",
      MEMBERSHIP,
      "=> board[index]?.node === self.node",
      "=> index === own && board[index]?.node === self.node",
    ],
    ["gfs2-adds-without-probe", MEMBERSHIP, "added.filter((each) => each !== self)", "[]"],
    [
      "gfs2-probes-a-running-member",
      MEMBERSHIP,
      "reachAll(added.filter(",
      "reachAll(members.filter(",
    ],
  ];

export const GFS2_MUTATIONS: readonly Mutation[] = ROWS.map(
  ([name, file, before, after, test = SIMULATION], index) => ({
    number: 2001 + index,
    name,
    seeds: 1,
    test,
    patches: [{ file: `src/${file}`, before, after }],
  }),
);
