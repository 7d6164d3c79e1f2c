/**
 * Checks changes of the voters in three abstract models: a swap during a failover, an addition and
 * a removal during a failover, and the value of a register under any sequence of changes.
 *
 * In the first two models, the voters are a, b and w, and v replaces w. Node a owns the group, and
 * b tries to take it. Each message delivery is a step that may happen at any time, or never.
 */
import assert from "node:assert/strict";
import { answersNeeded } from "../../src/cluster/register/blank_voters.ts";
import { majorityOf } from "../../src/cluster/register/quorum.ts";

/**
 * The number of ticks for which a voter refuses takes after a grant. A lease is one tick shorter.
 */
const WINDOW = 3;

interface Rules {
  /**
   * A grant carries the voter's version of the list, and does not count if the owner does not know
   * that version.
   */
  readonly statesVersion: boolean;
  /** The new voter is asked only after a majority of the former voters has accepted. */
  readonly formerFirst: boolean;
  /** The new voter refuses every take for one window. */
  readonly newcomerWaits: boolean;
}

type VoterName = "a" | "b" | "w" | "v";

interface State {
  /** Whether each voter has accepted the new list {a, b, v}. */
  readonly accepted: Readonly<Record<VoterName, boolean>>;
  /** Node a knows that the new list is chosen. */
  readonly known: boolean;
  /** For each voter, the remaining ticks of the window that its last grant to a opened. */
  readonly refuses: Readonly<Record<VoterName, number>>;
  /** Voters that held the new list when they granted. */
  readonly newly: Readonly<Record<VoterName, boolean>>;
  /** The remaining ticks for which v, as a new voter, refuses all takes. */
  readonly joining: number;
  /** v was told that a owns the group. */
  readonly told: boolean;
  /** Whether each voter has accepted the take by b, and under which list. */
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

/** Whether majorities of both the old and the new list have accepted the new list. */
function isChosen({ accepted: { a, b, w, v } }: State): boolean {
  const count = (...votes: boolean[]) => votes.filter(Boolean).length;
  return count(a, b, w) >= 2 && count(a, b, v) >= 2;
}

/**
 * Whether a has valid grants from two voters of the list that it knows, which may include itself.
 */
function isLeased({ refuses, newly, known }: State, { statesVersion }: Rules): boolean {
  const listed = known ? ["a", "b", "v"] as const : ["a", "b", "w"] as const;
  return listed.filter((voter) => refuses[voter] > 1 && (!statesVersion || !newly[voter] || known))
    .length >= 2;
}

/** Whether a majority has accepted the take by b. Node a never accepts it while it is serving. */
function isTaken({ takes: { b, w, v } }: State): boolean {
  return (b === "before" && w === "before") || (b === "after" && v === "after");
}

/** Yields every possible next step, with its description. */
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
  // The node that writes the group's record to v has first read it from a and b under the new list.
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

/**
 * Returns the shortest sequence of steps that leads to an invalid state, or null if there is none.
 */
function shortestWay<S>(
  start: S,
  stepsFrom: (state: S) => Iterable<readonly [string, S]>,
  isWrong: (state: S) => boolean,
): string[] | null {
  const ways = new Map<string, readonly string[]>([[JSON.stringify(start), []]]);
  const queue = [start];
  for (const state of queue) {
    const way = ways.get(JSON.stringify(state))!;
    if (isWrong(state)) return [...way];
    for (const [name, next] of stepsFrom(state)) {
      const key = JSON.stringify(next);
      if (ways.has(key)) continue;
      ways.set(key, [...way, name]);
      queue.push(next);
    }
  }
  assert.ok(ways.size > 150, `the model has only ${ways.size} states`);
  return null;
}

function toTwoOwners(rules: Rules): string[] | null {
  const isWrong = (state: State) => isTaken(state) && isLeased(state, rules);
  return shortestWay(START, (state) => steps(state, rules), isWrong);
}

const RULES: Rules = { statesVersion: true, formerFirst: true, newcomerWaits: true };

Deno.test("a failover during a voter swap never produces two owners", () => {
  assert.deepEqual(toTwoOwners(RULES), null);
});

for (const rule of ["statesVersion", "formerFirst", "newcomerWaits"] as const) {
  Deno.test(`a voter swap can produce two owners without the rule ${rule}`, () => {
    assert.notEqual(toTwoOwners({ ...RULES, [rule]: false }), null);
  });
}

/** v joins and then w leaves, while a is cut off from b and v and knows only the first list. */
interface TwoSteps {
  /** By voter, the list that it holds: 0 is a, b, w; 1 is a, b, w, v; 2 is a, b, v. */
  readonly list: Readonly<Record<Other, number>>;
  /** Ticks of refusal left: after a grant under list 0, or at v after it joined. */
  readonly refuses: Readonly<Record<Other, number>>;
  /** For each voter, the voter list under which it accepted b as the owner, or -1 if it has not. */
  readonly takes: Readonly<Record<Other, number>>;
  /** Ticks since list 1 was chosen, up to one window. */
  readonly age: number;
}

type Other = "b" | "w" | "v";

function* twoSteps(state: TwoSteps, removalWaits: boolean): Generator<readonly [string, TwoSteps]> {
  const { list, refuses, takes, age } = state;
  const isAdded = list.b > 0 && list.w > 0 && list.v > 0;
  const less = (voter: Other) => Math.max(0, refuses[voter] - 1);
  yield ["time passes", {
    ...state,
    refuses: { b: less("b"), w: less("w"), v: less("v") },
    age: isAdded ? Math.min(WINDOW, age + 1) : 0,
  }];
  for (const voter of ["b", "w", "v"] as const) {
    const held = list[voter];
    const refusing = { ...refuses, [voter]: WINDOW };
    if (held === 0 || held === 1 && isAdded && (age === WINDOW || !removalWaits)) {
      const next = { ...state, list: { ...list, [voter]: held + 1 } };
      const joins = voter === "v" && held === 0;
      yield [`${voter} accepts list ${held + 1}`, joins ? { ...next, refuses: refusing } : next];
    }
    if (voter !== "v" && held === 0 && takes[voter] < 0) {
      yield [`${voter} grants`, { ...state, refuses: refusing }];
    }
    if (refuses[voter] === 0) {
      yield [`${voter} accepts b's take`, { ...state, takes: { ...takes, [voter]: held } }];
    }
  }
}

function toTwoOwnersInTwoSteps(removalWaits: boolean): string[] | null {
  const none = { b: 0, w: 0, v: 0 };
  const start: TwoSteps = { list: none, refuses: none, takes: { b: -1, w: -1, v: -1 }, age: 0 };
  const quorums: Other[][] = [["b", "w"], ["b", "w", "v"], ["b", "v"]];
  const isWrong = ({ refuses, takes }: TwoSteps) =>
    (refuses.b > 1 || refuses.w > 1) &&
    quorums.some((quorum, list) => quorum.every((voter) => takes[voter] === list));
  return shortestWay(start, (state) => twoSteps(state, removalWaits), isWrong);
}

Deno.test("adding and removing voters produces two owners only if the removal does not wait", () => {
  assert.deepEqual(toTwoOwnersInTwoSteps(true), null);
  assert.notEqual(toTwoOwnersInTwoSteps(false), null);
});

/**
 * A voter's copy of one register. A `filled` voter has no value, and confirms that with a promise.
 */
type Held = "blank" | "filled" | "older" | "newest";

/** Voters are interchangeable, so the sorted list stands for any number of steps. */
interface RegisterModel {
  readonly voters: readonly Held[];
  readonly isChosen: boolean;
  /** The register was read under the present list. */
  readonly isRead: boolean;
}

const REGISTER_RULES = {
  /** A step waits for a read under the present list. */
  readsFirst: true,
  /** Blank answers count only from `answersNeeded` on, not from a majority on. */
  discountsNewcomer: true,
  /** A voter that holds nothing is filled only if no other voter holds the register. */
  fillsFromAll: true,
  /** A step changes one voter. */
  oneAtATime: true,
};

const MOST_VOTERS = 7;

function subsets(size: number): number[][] {
  const all = Array.from({ length: size }, (_, index) => index);
  return Array.from({ length: 2 ** size }, (_, bits) => all.filter((index) => bits >> index & 1));
}

function* registerSteps(
  state: RegisterModel,
  rules: typeof REGISTER_RULES,
): Generator<readonly [string, RegisterModel]> {
  const { voters, isChosen, isRead } = state;
  const next = (held: Held[], rest = {}) => ({ ...state, voters: held.sort(), ...rest });
  const isEmpty = (held: Held) => held === "blank" || held === "filled";
  for (const some of subsets(voters.length)) {
    const write = (others: (held: Held) => Held) =>
      voters.map((held, index) => some.includes(index) ? "newest" : others(held));
    if (isChosen) yield ["voters get a copy", next(write((held) => held))];
    if (some.length < majorityOf(voters.length)) continue;
    const aged = write((held) => held === "newest" ? "older" : held);
    yield ["a value is chosen", next(aged, { isChosen: true })];
    yield ["it is read", next(isChosen ? write((held) => held) : [...voters], { isRead: true })];
  }
  if (voters.includes("blank") && (voters.every(isEmpty) || !rules.fillsFromAll)) {
    yield ["a voter is filled", next(voters.with(voters.indexOf("blank"), "filled"))];
  }
  if (rules.readsFirst && !isRead) return;
  const most = rules.oneAtATime ? 1 : 2;
  for (const going of subsets(voters.length).filter(({ length }) => length <= most)) {
    const stay = voters.filter((_, index) => !going.includes(index))
      .map((held) => held === "filled" ? "blank" : held);
    for (let coming = 0; coming <= most; coming++) {
      // `staysReadable` never lets the only voter go.
      if (stay.length === 0 || stay.length + coming > MOST_VOTERS) continue;
      const list = [...stay, ...Array<Held>(coming).fill("blank")];
      yield [`${going.length} go, ${coming} come`, next(list, { isRead: false })];
    }
  }
}

/** The shortest way to answers that are enough for a proposer and hide the newest value. */
function toHiddenValue(rules: typeof REGISTER_RULES): string[] | null {
  const isWrong = ({ voters, isChosen }: RegisterModel) => {
    const answers = voters.filter((held) => held !== "newest");
    const promises = answers.filter((held) => held !== "blank");
    const enough = (rules.discountsNewcomer ? answersNeeded : majorityOf)(voters.length);
    return isChosen && (promises.length >= majorityOf(voters.length) || answers.length >= enough);
  };
  const start: RegisterModel = { voters: ["blank"], isChosen: false, isRead: false };
  return shortestWay(start, (state) => registerSteps(state, rules), isWrong);
}

Deno.test("no sequence of changes among up to seven voters loses a chosen value", () => {
  assert.deepEqual(toHiddenValue(REGISTER_RULES), null);
});

for (const rule of Object.keys(REGISTER_RULES)) {
  Deno.test(`a chosen value can be lost without the rule ${rule}`, () => {
    assert.notEqual(toHiddenValue({ ...REGISTER_RULES, [rule]: false }), null);
  });
}
