/** Mutations of the rules by which banned nodes take turns at retrying a group. */

import type { Mutation } from "./mutation.ts";

const TURNS = "src/cluster/groups/turns.ts";
const COLOCATION = "src/cluster/groups/placement/colocation.ts";

const WORLDS = { seeds: 200, theme: "retries" } as const;
const STORIES = { seeds: 1, test: "tests/cluster/turns_test.ts" };

type Row = readonly [
  name: string,
  detector: Pick<Mutation, "seeds" | "theme" | "test">,
  file: string,
  before: string,
  after: string,
];

const ROWS: readonly Row[] = [
  ["turn-never-ends", WORLDS, TURNS, "tenure!.turn!.since >= TURN", "tenure!.turn!.since < 0"],
  [
    "owner-disregards-retried-groups",
    STORIES,
    COLOCATION,
    'phase === "idle" || isReachablePeer',
    'phase === "idle"',
  ],
  [
    "retried-groups-block-the-next-turn",
    WORLDS,
    COLOCATION,
    'isRetry && obstacles === "all"',
    "isRetry",
  ],
  [
    "turn-ends-during-a-repair",
    WORLDS,
    TURNS,
    'isUsed ? "used" : { unusedAt: state.now };\n  if (isUsed) turn.since = state.now;',
    "{ unusedAt: state.now };",
  ],
  [
    "unanswered-search-counts-as-unused",
    STORIES,
    TURNS,
    'return typeof mounts === "object" &&',
    'return mounts === "asked" || typeof mounts === "object" &&',
  ],
  [
    "turn-ends-during-an-attempt",
    STORIES,
    TURNS,
    "state.now < each.failures.ban!.retryAt",
    "each.failures.ban !== null",
  ],
  [
    "colocated-groups-take-turns-alone",
    STORIES,
    TURNS,
    "const held = team.filter(",
    "const held = [group].filter(",
  ],
  ["rival-gets-no-turn", STORIES, TURNS, "({ node }) => node === self)", "() => false)"],
  [
    "third-node-gets-no-turn",
    STORIES,
    "src/cluster/ownership/last_resort.ts",
    ": first.lastTurn - second.lastTurn",
    ": 0",
  ],
  [
    "node-does-not-rest",
    STORIES,
    "src/cluster/groups/placement/facts.ts",
    "Math.max(retryAt, restsUntil)",
    "retryAt",
  ],
  [
    "rest-outlasts-the-other-node",
    STORIES,
    TURNS,
    " && (isTaken || isAwaited())",
    "",
  ],
  [
    "colocated-groups-are-passed-to-0.6",
    STORIES,
    TURNS,
    "takesTurns(node) || now.includes(node)",
    'node !== ""',
  ],
  [
    "longest-service-does-not-go-first",
    { seeds: 1, test: "tests/cluster/retries_test.ts" },
    TURNS,
    "|| failed.length === 0",
    "|| failed.length >= 0",
  ],
  [
    "failed-group-waits-for-the-node-of-its-rival",
    { seeds: 1, test: "tests/cluster/retries_test.ts" },
    "src/cluster/groups/placement/constrained_decision.ts",
    'own.why.rule === "retry-elsewhere"',
    "false",
  ],
  [
    "forecast-ignores-last-resorts",
    { seeds: 1, test: "tests/status/failed_group_test.ts" },
    "src/status/health/aftermath.ts",
    "candidate.lastResort &&",
    "false &&",
  ],
  ["turn-ends-at-each-pause-for-a-deaf-node", STORIES, TURNS, "...isApart &&", "...false &&"],
  ["long-rest-for-a-deaf-node", STORIES, TURNS, "isEarly || !isApart", "true"],
];

export const TURN_MUTATIONS: readonly Mutation[] = ROWS.map((
  [name, detector, file, before, after],
  index,
) => ({ number: 1501 + index, name, ...detector, patches: [{ file, before, after }] }));
