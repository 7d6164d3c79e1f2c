/**
 * Every interleaving of a change of voters with a takeover, in a model apart from the code. Voters are
 * a, b and w; v takes w's place. a owns the group, b wants to take it. Whatever a message could delay is
 * a step that may come at any time, or never.
 */
import assert from "node:assert/strict";

/** Ticks that a voter refuses a take from whom it granted; a lease is one shorter. */
const WINDOW = 3;

interface Rules {
  /** A grant states the version of the voters that its giver holds; later ones than known do not count. */
  readonly statesVersion: boolean;
  /** A new voter is asked when a majority of those before has accepted. */
  readonly formerFirst: boolean;
  /** It refuses every take for one window. */
  readonly newcomerWaits: boolean;
}

type VoterName = "a" | "b" | "w" | "v";

interface State {
  /** Who has accepted the list a, b, v. */
  readonly accepted: Readonly<Record<VoterName, boolean>>;
  /** a knows that it is chosen. */
  readonly known: boolean;
  /** Ticks of refusal left, by voter: a's newest heartbeat was granted that long ago. */
  readonly refuses: Readonly<Record<VoterName, number>>;
  /** Voters that held the new list when they granted. */
  readonly newly: Readonly<Record<VoterName, boolean>>;
  /** Ticks of refusal left at v, for takes from anybody. */
  readonly joining: number;
  /** v was told that a owns the group. */
  readonly told: boolean;
  /** Who has accepted b's take, under the list before or the new one. */
  readonly takes: Readonly<Record<VoterName, "" | "before" | "after">>;
}

const START: State = {
  accepted: { a: false, w: false, b: false, v: false },
  known: false,
  refuses: { a: 0, b: 0, w: 0, v: 0 },
  newly: { a: false, b: false, w: false, v: false },
  joining: 0,
  told: false,
  takes: { a: "", b: "", w: "", v: "" },
};

const VOTERS = ["a", "b", "w", "v"] as const;

/** Majorities of both lists hold the new one. */
function isChosen({ accepted: { a, b, w, v } }: State): boolean {
  const count = (...votes: boolean[]) => votes.filter(Boolean).length;
  return count(a, b, w) >= 2 && count(a, b, v) >= 2;
}

/** By two grants of the voters that a knows; its own counts like any other. */
function isLeased({ refuses, newly, known }: State, { statesVersion }: Rules): boolean {
  const listed = known ? ["a", "b", "v"] as const : ["a", "b", "w"] as const;
  return listed.filter((voter) => refuses[voter] > 1 && (!statesVersion || !newly[voter] || known))
    .length >= 2;
}

/** a accepts no take from itself while it serves. */
function isTaken({ takes: { b, w, v } }: State): boolean {
  return (b === "before" && w === "before") || (b === "after" && v === "after");
}

/** What can happen next. */
function* steps(
  state: State,
  { formerFirst, newcomerWaits }: Rules,
): Generator<readonly [string, State]> {
  const { accepted, known, refuses, newly, joining, told, takes } = state;
  const less = (ticks: number) => Math.max(0, ticks - 1);
  const [a, b, w, v] = VOTERS.map((voter) => less(refuses[voter])) as [number, ...number[]];
  yield ["time passes", { ...state, refuses: { a, b, w, v } as never, joining: less(joining) }];
  const formerly = [accepted.a, accepted.b, accepted.w].filter(Boolean).length;
  for (const voter of VOTERS) {
    const late = voter === "v" && formerFirst && formerly < 2;
    if (accepted[voter] || late) continue;
    yield [`${voter} accepts the new list`, {
      ...state,
      accepted: { ...accepted, [voter]: true },
      joining: voter === "v" && newcomerWaits ? WINDOW : joining,
    }];
  }
  const chosen = isChosen(state);
  if (chosen && !known) yield ["a learns of it", { ...state, known: true }];
  // Whoever tells v has asked the two others under the new list.
  if (chosen && !told && accepted.a && accepted.b && takes.b === "") {
    yield ["v is told of the group", { ...state, told: true }];
  }
  for (const voter of VOTERS) {
    const listed = voter === "v" ? accepted.v && told : voter !== "w" || !accepted.w;
    if (!listed) continue;
    if (takes[voter] === "") {
      yield [`${voter} grants`, {
        ...state,
        refuses: { ...refuses, [voter]: WINDOW },
        newly: { ...newly, [voter]: accepted[voter] },
      }];
    }
    const under = accepted[voter] ? "after" : "before";
    if (voter === "a" || refuses[voter] > 0 || (voter === "v" && joining > 0)) continue;
    if (takes[voter] === under || (under === "after" && !chosen)) continue;
    yield [`${voter} accepts b's take`, { ...state, takes: { ...takes, [voter]: under } }];
  }
}

/** The shortest way to two owners; null: there is none. */
function toTwoOwners(rules: Rules): string[] | null {
  const ways = new Map<string, readonly string[]>([[JSON.stringify(START), []]]);
  const queue = [START];
  for (const state of queue) {
    const way = ways.get(JSON.stringify(state))!;
    if (isTaken(state) && isLeased(state, rules)) return [...way];
    for (const [name, next] of steps(state, rules)) {
      const key = JSON.stringify(next);
      if (ways.has(key)) continue;
      ways.set(key, [...way, name]);
      queue.push(next);
    }
  }
  assert.ok(ways.size > 1000, "the model hardly moves");
  return null;
}

const RULES: Rules = { statesVersion: true, formerFirst: true, newcomerWaits: true };

Deno.test("a change of voters and a takeover never make two owners", () => {
  assert.deepEqual(toTwoOwners(RULES), null);
});

for (const rule of ["statesVersion", "formerFirst", "newcomerWaits"] as const) {
  Deno.test(`a change of voters needs the rule ${rule}`, () => {
    assert.notEqual(toTwoOwners({ ...RULES, [rule]: false }), null);
  });
}
