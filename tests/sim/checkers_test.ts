import assert from "node:assert/strict";
import fc from "../property.ts";
import type {
  Accept,
  ClusterRecord,
  GroupRecord,
  VoterLogRecord,
} from "../../src/protocol/messages.ts";
import { History } from "../../src/sim/checks/history.ts";
import { drawOptions } from "../../src/sim/ground/options.ts";
import { RegisterWatch } from "../../src/sim/checks/register_watch.ts";
import { simulate } from "../../src/sim/simulation.ts";
import { Violation } from "../../src/sim/ground/violation.ts";

/**
 * Builds the history of one block. `w1 0-10` writes value 1 from time 0 to 10, `r` reads, `f`
 * flushes and `!` means FUA. An operation without an end time is unanswered.
 */
function historyOf(
  lines: string,
  forgives: "nothing" | "power" = "nothing",
  losses: number[] = [],
) {
  const history = new History(forgives);
  const events: [number, () => void][] = losses.map((at) => [at, () => history.storageLost(at)]);
  for (const line of lines.split(",")) {
    const [, what, value, fua, began, ended] = /^\s*([wrf])(\d*)(!?) (\d+)-(\d*)$/.exec(line)!;
    const kind = ({ w: "write", r: "read", f: "flush" } as const)[what as "w" | "r" | "f"];
    events.push([Number(began), () => {
      const operation = history.begin(kind, 7, Number(value), fua === "!", Number(began), "a");
      if (ended !== "") history.end(operation, Number(ended));
    }]);
  }
  events.sort(([one], [other]) => one - other);
  for (const [, happen] of events) happen();
  return history;
}

const good = (...args: Parameters<typeof historyOf>) => historyOf(...args).check();
const bad = (...args: Parameters<typeof historyOf>) =>
  assert.throws(() => historyOf(...args).check(), Violation, args[0]);

Deno.test("the history checker accepts histories that a single disk could produce", () => {
  good("w1 0-1, r1 2-3, w2 4-5, r2 6-7");
  good("r0 0-1, w1 2-3, r1 4-5");
  // Overlapping operations can take effect in either order.
  good("w1 0-10, w2 0-10, r1 11-12");
  good("w1 0-10, w2 0-10, r2 11-12");
  good("w1 0-10, r0 2-3, r1 4-5");
  // An unanswered write can take effect late or never.
  good("w1 0-1, w2 2-, r1 3-4, r2 5-6");
  good("w1 0-1, w2 2-, r1 30-40");
});

Deno.test("the history checker rejects a volume that shrinks after a client saw its size", () => {
  const history = new History("nothing");
  history.sized(8192, 0, "a");
  // This request began before the larger size was seen, so it may return the old size.
  history.sized(4096, 0, "b");
  assert.throws(
    () => history.sized(4096, history.size, "b"),
    /P2: the volume shrank .* 4096 bytes b/,
  );
});

Deno.test("an unanswered write must not take effect after another Primary is promoted", () => {
  const history = (reads: readonly (readonly [value: number, at: number])[], run: unknown) => {
    const one = new History("nothing");
    one.end(one.begin("write", 7, 1, false, 0, "a"), 1);
    one.begin("write", 7, 2, false, 2, "a");
    one.promoted(10, run);
    for (const [value, at] of reads) one.end(one.begin("read", 7, value, false, at, "b"), at + 1);
    return one;
  };
  history([[2, 11], [2, 13]], "b").check();
  history([[1, 11], [1, 13]], "b").check();
  // If the same data plane is promoted again, it may still complete the write.
  history([[1, 11], [2, 13]], "a").check();
  assert.throws(() => history([[1, 11], [2, 13]], "b").check(), Violation);
});

Deno.test("the history checker detects lost, stale, invented and resurrected values", () => {
  bad("w1 0-1, r0 2-3");
  bad("w1 0-1, w2 2-3, r1 4-5");
  bad("w1 0-1, r5 2-3");
  bad("r1 0-1, w1 2-3");
  // A value is read and then disappears.
  bad("w1 0-1, w2 2-, r2 3-4, r1 5-6");
  // An unanswered write appears between two reads of a later write.
  bad("w1 0-1, w2 2-, w3 3-4, r3 5-6, r2 7-8, r3 9-10");
  // Two readers see two writes in different orders.
  bad("w1 0-10, w2 0-10, r1 11-12, r2 13-14, r1 15-16");
});

Deno.test("after a loss of power an older value may come back, unless it was flushed", () => {
  good("w1 0-1, w2 2-3, r1 20-21", "power", [10]);
  bad("w1 0-1, w2 2-3, r1 20-21", "nothing", [10]);
  bad("w1 0-1, w2 2-3, r1 8-9", "power", [10]);
  bad("w1 0-1, w2 2-3, f 4-5, r1 20-21", "power", [10]);
  bad("w1 0-1, w2! 2-3, r1 20-21", "power", [10]);
  good("w1 0-1, w2 2-3, f 11-12, r1 20-21", "power", [10]);
  // The old value may return once, but the block must not alternate afterwards.
  bad("w1 0-1, w2 2-3, r1 20-21, r2 22-23, r1 24-25", "power", [10]);
});

Deno.test("under protocol A, a flush covers only the writes that the same Primary acknowledged", () => {
  const history = (flushedBy: string) => {
    const one = new History("failover");
    one.end(one.begin("write", 7, 1, false, 0, "a"), 1);
    one.promoted(10, "b");
    // Node a was paused, and does not know that b has taken over.
    one.end(one.begin("write", 7, 2, false, 11, "a"), 12);
    one.end(one.begin("flush", 0, 0, false, 13, flushedBy), 14);
    one.end(one.begin("read", 7, 1, false, 15, "b"), 16);
    return one;
  };
  history("b").check();
  assert.throws(() => history("a").check(), Violation);
});

Deno.test("random valid histories pass, and fail once a read is changed to a stale value", () => {
  const step = fc.record({
    write: fc.boolean(),
    lead: fc.integer({ min: 1, max: 30 }),
    lag: fc.integer({ min: 1, max: 30 }),
  });
  fc.assert(fc.property(fc.array(step, { minLength: 1, maxLength: 40 }), (steps) => {
    const history = new History("nothing");
    let value = 0;
    const operations = steps.map(({ write, lead, lag }, at) => {
      if (write) value++;
      const now = 10 * at;
      const operation = history.begin(write ? "write" : "read", 1, value, false, now - lead, "a");
      history.end(operation, now + lag);
      return operation;
    });
    history.check();
    const read = operations.find(({ what, value, began }) =>
      what === "read" && value > 1 &&
      operations.some((each) => each.what === "write" && each.value === value && each.ended < began)
    );
    if (read === undefined) return;
    const before = operations.find(({ what, value }) =>
      what === "write" && value === read.value - 1
    )!;
    const own = operations.find(({ what, value }) => what === "write" && value === read.value)!;
    if (before.ended >= own.began) return;
    read.value--;
    assert.throws(() => history.check(), Violation);
  }));
});

Deno.test("checkHeld detects a missing acknowledged write, but accepts an overlapping one", () => {
  const history = historyOf("w1 0-1, w2 2-5, w3 4-6, w4 7-");
  assert.throws(() => history.checkHeld(7, 1, "b"), Violation);
  assert.throws(() => history.checkHeld(7, 0, "b"), Violation);
  for (const value of [2, 3, 4]) history.checkHeld(7, value, "b");
});

function record(version: number, epoch: number): GroupRecord {
  return { version, epoch, owner: null, volumes: {} };
}

function accepted(n: number, value: GroupRecord): VoterLogRecord {
  const ballot = { n, node: "a", incarnation: 1 };
  return { kind: "accept", register: "group:web", ballot, proposal: { value } };
}

Deno.test("the register checker detects forks, gaps, false claims and ballots with two values", () => {
  const watch = new RegisterWatch(3);
  const choose = (n: number, value: GroupRecord) => {
    for (const voter of ["a", "b"]) watch.persisted(voter, accepted(n, value));
  };
  choose(1, record(1, 1));
  watch.persisted("a", accepted(2, record(2, 2)));
  assert.throws(() => watch.claimed("group:web", record(2, 2)), /was not chosen/);
  watch.persisted("b", accepted(2, record(2, 2)));
  watch.claimed("group:web", record(2, 2));
  assert.equal((watch.newest("group:web") as ClusterRecord | undefined)?.version, 2);
  // A read writes the same value back under its own ballot.
  choose(3, record(2, 2));
  assert.throws(() => choose(4, record(2, 9)), /two values are chosen/);
  assert.throws(() => choose(5, record(4, 4)), /the previous version is not/);
  assert.throws(() => watch.persisted("c", accepted(1, record(1, 7))), /two values were accepted/);
  const accept = (value: GroupRecord): Accept => ({
    type: "ACCEPT",
    register: "group:web",
    votersVersion: 1,
    ballot: { n: 9, node: "b", incarnation: 1 },
    proposal: { value },
  });
  watch.sent(accept(record(3, 3)));
  assert.throws(() => watch.sent(accept(record(3, 4))), /used for two values/);
});

Deno.test("a change of voters is chosen only if its acceptors meet all old and new majorities", () => {
  const ballot = (n: number) => ({ n, node: "a", incarnation: 1 });
  const list = (version: number, nodes: string): ClusterRecord => ({
    version,
    voters: [...nodes].map((node) => ({ node, voterId: node })),
    votersVersion: version,
    lineage: "l",
    standby: [],
    maintenance: false,
  });
  const isChosen = (before: string, after: string, holders: string) => {
    const watch = new RegisterWatch(before.length);
    const persist = (version: number, nodes: string, by: string) => {
      const proposal = { value: list(version, nodes) };
      const record = {
        kind: "accept",
        register: "cluster",
        ballot: ballot(version),
        proposal,
      } as const;
      for (const voter of by) watch.persisted(voter, record);
    };
    persist(1, before, before);
    persist(2, after, holders);
    return watch.newest("cluster")!.version === 2;
  };
  for (
    const [before, after, holders, chosen] of [
      // With two voters, every majority includes both, so one of them is enough.
      ["ab", "abc", "ac", true],
      ["ab", "abc", "ab", true],
      ["ab", "abc", "a", false],
      ["ab", "abc", "c", false],
      ["abc", "abcd", "abd", true],
      ["abc", "abcd", "ab", false],
      ["abcd", "abcde", "abe", true],
      ["abcd", "abcde", "ae", false],
      // The old voters b and c could still choose another value.
      ["abc", "abd", "ad", false],
      ["abc", "abd", "ab", true],
      ["abc", "ab", "a", false],
    ] as const
  ) {
    assert.equal(isChosen(before, after, holders), chosen, `${before} to ${after}: ${holders}`);
  }
});

Deno.test("an acceptance counts under its own voter list, even after the voter loses its state", () => {
  const list = (
    version: number,
    ids: readonly string[],
    votersVersion = version,
  ): VoterLogRecord => ({
    kind: "accept",
    register: "cluster",
    ballot: { n: version, node: "a", incarnation: 1 },
    proposal: {
      value: {
        version,
        voters: ids.map((voterId) => ({ node: voterId[0]!, voterId })),
        votersVersion,
        lineage: "l",
        standby: [],
        maintenance: false,
      },
    },
  });
  const first = list(1, ["a", "b", "c"]);
  const second = list(2, ["a", "b", "c2"]);
  const begun = () => {
    const watch = new RegisterWatch(3);
    for (const voter of ["a", "b", "c"]) watch.persisted(voter, first);
    watch.persisted("c", accepted(5, record(1, 1)));
    return watch;
  };
  const isChosen = (watch: RegisterWatch) => watch.newest("group:web") !== undefined;
  // The acceptance by c counts, because no node can know whether c has lost its state since.
  const before = begun();
  before.persisted("b", accepted(5, record(1, 1)));
  assert.ok(isChosen(before));
  // c was readmitted as c2. b still has the old list, so it forms a majority with the old vote of
  // c.
  const late = begun();
  for (const voter of ["a", "c2"]) late.persisted(voter, second);
  late.persisted("b", accepted(5, record(1, 1)));
  assert.ok(isChosen(late));
  // Once b has the new list, its vote counts only there and cannot be combined with the old vote of
  // c.
  const mixed = begun();
  for (const voter of ["a", "b"]) mixed.persisted(voter, second);
  mixed.persisted("b", accepted(5, record(1, 1)));
  assert.ok(!isChosen(mixed));
  mixed.persisted("c2", second);
  mixed.persisted("c2", accepted(5, record(1, 1)));
  assert.ok(isChosen(mixed));
  const copied = begun();
  copied.persisted("a", list(2, ["a", "b", "c2"], 1));
  assert.throws(() => copied.persisted("b", list(2, ["a", "b", "c2"], 1)), /two different lists/);
});

Deno.test("a world without faults stays healthy and serves its clients", () => {
  const drawn = drawOptions(3, 60_000);
  const weights = Object.fromEntries(Object.keys(drawn.weights).map((name) => [name, 0]));
  const outcome = simulate({
    ...drawn,
    weights: weights as typeof drawn.weights,
    ambush: 0,
    duration: 120_000,
  });
  assert.equal(outcome.violation, null);
  assert.ok(outcome.answered > 100, `${outcome.answered} answers`);
  assert.equal(outcome.recovery, 0, "the cluster was already healthy at the repair");
});

Deno.test("a lent vote chooses only the values that the solo node's own voter has accepted", () => {
  const voters = ["a", "b"].map((node) => ({ node, voterId: node }));
  const accept = (by: string, version: number, solo?: string): VoterLogRecord => ({
    kind: "accept",
    register: "cluster",
    ballot: { n: version, node: by, incarnation: 1 },
    proposal: { value: clusterRecord(version, solo) },
  });
  const clusterRecord = (version: number, solo?: string): ClusterRecord => ({
    version,
    voters,
    votersVersion: 1,
    lineage: "l",
    standby: version > 1 ? ["b"] : [],
    maintenance: false,
    ...(solo === undefined ? {} : { solo }),
  });
  const begun = () => {
    const watch = new RegisterWatch(2);
    for (const voter of ["a", "b"]) watch.persisted(voter, accept("a", 1));
    watch.persisted("a", accept("a", 2));
    assert.throws(() => watch.claimed("cluster", clusterRecord(2)), /was not chosen/);
    return watch;
  };
  const watch = begun();
  watch.persisted("a", accept("a", 3, "a"));
  watch.claimed("cluster", clusterRecord(2));
  watch.claimed("cluster", clusterRecord(3, "a"));
  // The voter on b never accepted version 2.
  assert.throws(() => begun().persisted("b", accept("b", 3, "b")), /the previous version is not/);
  const other = begun();
  other.persisted("a", accept("a", 3, "b"));
  assert.throws(() => other.claimed("cluster", clusterRecord(3, "b")), /was not chosen/);
  assert.throws(() => other.claimed("cluster", clusterRecord(2)), /was not chosen/);
});
