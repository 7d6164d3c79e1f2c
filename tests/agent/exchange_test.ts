/** The exchange of events between two agents, in simulated time over a simulated link. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { fitReport } from "../../src/agent/exchange/message.ts";
import { PACE, Session } from "../../src/agent/exchange/session.ts";
import { SHORT_DATAGRAM } from "../../src/agent/links/fragmentation.ts";
import type { JournalEntry } from "../../src/status/journal_entries.ts";
import { caveatsOf, mergeLogs, sourceOf } from "../../src/status/timeline/merge.ts";
import { KEPT, NodeLog } from "../../src/status/timeline/node_log.ts";
import type { NodeReport } from "../../src/status/web/node_report.ts";
import {
  claimsOf,
  encryptFragment,
  type Fragment,
  FRAGMENT_BYTES,
  MAX_FRAGMENTS,
  openFragment,
} from "../../src/wire/exchange.ts";

const START = Date.parse("2026-03-01T12:00:00Z");
const HOUR = 3_600_000;

/** One agent. Its steady clock is `offset` ahead of the true time. */
class End {
  own: NodeLog;
  readonly copy: NodeLog;
  session!: Session;
  step = 0;
  firstId = 1;
  report: NodeReport | null = null;
  readonly sentAt: number[] = [];

  constructor(readonly node: string, peer: string, readonly offset: number) {
    this.own = new NodeLog(node);
    this.copy = new NodeLog(peer);
    this.connect();
  }

  connect(): void {
    const { own, firstId } = this;
    const [step, report] = [() => this.step, () => this.report];
    this.session = new Session({ own, firstId, step, report, nextArrival: () => 1 }, this.copy);
  }
}

class Pair {
  now = START;
  readonly a = new End("node1", "node2", 0);
  readonly b: End;
  /** The delays of the copies of a datagram. An empty list loses it. */
  link: (count: number) => number[] = () => [1];
  #count = 0;
  #flying: { readonly at: number; readonly to: End; readonly fragment: Fragment }[] = [];

  constructor(offset = 0) {
    this.b = new End("node2", "node1", offset);
  }

  log(end: End, text: string, rest: Partial<JournalEntry> = {}): void {
    const at = this.now + end.offset;
    const id = (end.own.events.at(-1)?.entry.id ?? 0) + 1;
    const time = new Date(at + end.step).toISOString();
    const { node } = end;
    const entry = {
      id,
      time,
      level: "info",
      rule: "take",
      node,
      text,
      known: {},
      ...rest,
    } as const;
    end.own.add({ at, entry }, 0);
  }

  run(milliseconds: number): void {
    for (const end = this.now + milliseconds; this.now < end; this.now++) {
      const due = this.#flying.filter(({ at }) => at <= this.now);
      this.#flying = this.#flying.filter(({ at }) => at > this.now);
      for (const { to, fragment } of due) to.session.receive(fragment, this.now + to.offset);
      for (const [from, to] of [[this.a, this.b], [this.b, this.a]] as const) {
        const fragment = from.session.next(this.now + from.offset);
        if (fragment === null) continue;
        assert.ok(fragment.count <= MAX_FRAGMENTS);
        from.sentAt.push(this.now);
        for (const delay of this.link(this.#count++)) {
          this.#flying.push({ at: this.now + delay, to, fragment });
        }
      }
    }
  }

  /** The texts of all events in the order in which node1 shows them. */
  story(): string[] {
    return mergeLogs([this.a.own, this.a.copy], this.a.step).map(({ text }) => text);
  }

  caveats(): string[] {
    const sources = [sourceOf(this.a.copy, "current", this.a.step)];
    return caveatsOf({ node: "node1", sources }, "", (time) => time.toISOString());
  }
}

Deno.test("events are in their true order although one clock is wrong", () => {
  for (const [offset, said] of [[HOUR, "1 h 00 min ahead of"], [-2500, "2.5 s behind"]] as const) {
    const pair = new Pair(offset);
    const texts = ["0", "1", "2", "3", "4", "5"];
    for (const text of texts) {
      pair.log(Number(text) % 2 === 0 ? pair.a : pair.b, text);
      pair.run(5);
    }
    pair.run(500);
    assert.deepEqual(pair.story(), texts);
    assert.match(pair.caveats().join(), new RegExp(`^The clock of node2 is ${said} the clock of`));
  }
});

// Breaks when an event or a sample for the dashboard waits for a heartbeat.
Deno.test("only a routine message without a report may be late", () => {
  const pair = new Pair();
  const delay = () => pair.a.session.dueAt(50) - pair.a.session.dueAt();
  pair.run(1500);
  assert.equal(delay(), 50);
  pair.log(pair.a, "news");
  assert.equal(delay(), 0);
  pair.run(100);
  assert.equal(delay(), 50);
  pair.a.report = {} as NodeReport;
  assert.equal(delay(), 0);
});

Deno.test("the times of synchronized nodes are not changed by an asymmetric link", () => {
  const pair = new Pair();
  pair.link = (count) => [count % 2 === 0 ? 40 : 1];
  pair.log(pair.b, "event");
  pair.run(2000);
  assert.deepEqual(mergeLogs([pair.a.copy], 0), [pair.b.own.events[0]!.entry]);
  assert.deepEqual(pair.caveats(), []);
});

Deno.test("the order survives clocks that are set during a partition", () => {
  const pair = new Pair();
  pair.run(500);
  pair.link = () => [];
  const steps = [[pair.b, 0], [pair.a, 0], [pair.b, -HOUR], [pair.a, -2 * HOUR], [pair.b, HOUR]];
  for (const [index, [end, step]] of (steps as [End, number][]).entries()) {
    end.step = step;
    pair.log(end, `${index}`);
    pair.run(100);
  }
  pair.link = () => [1];
  pair.run(3000);
  assert.deepEqual(pair.story(), ["0", "1", "2", "3", "4"]);
  assert.equal(pair.a.copy.clockOffset, 3 * HOUR);
});

Deno.test("an event reaches the peer within one pacing interval", () => {
  const pair = new Pair();
  pair.run(1234);
  pair.log(pair.b, "last words");
  pair.run(PACE + 2);
  assert.deepEqual(pair.story(), ["last words"]);
});

Deno.test("a backlog arrives once and in order over a bad link, at a limited rate", () => {
  const pair = new Pair(HOUR);
  pair.link = (count) => count % 17 === 5 ? [] : count % 3 === 0 ? [30, 2, 2500] : [3];
  for (let index = 0; index < 300; index++) pair.log(pair.b, `${index} ${"x".repeat(100)}`);
  pair.run(20_000);
  assert.deepEqual(pair.story(), pair.b.own.events.map(({ entry }) => entry.text));
  const { sentAt } = pair.b;
  assert.ok(sentAt.every((at, index) => index === 0 || at - sentAt[index - 1]! >= PACE));
  pair.link = () => [1];
  pair.run(5000);
  const before = sentAt.length;
  pair.run(10_000);
  assert.equal(sentAt.length - before, 10, "an idle session sends one datagram per second");
  assert.ok(pair.a.session.isCurrent(pair.now));
});

Deno.test("a node's log and its copy keep only the newest 1,000 events", () => {
  // Breaks when an agent's memory grows with every event, for example with every switchover.
  const pair = new Pair();
  for (let n = 1; n <= KEPT + 200; n++) {
    pair.log(pair.b, `event ${n}`);
    if (n % 100 === 0) pair.run(2000);
  }
  for (const { events } of [pair.b.own, pair.a.copy]) {
    assert.deepEqual([events.length, events.at(-1)?.entry.text], [1000, "event 1200"]);
  }
});

Deno.test("events that were dropped before they could be copied are reported as missing", () => {
  const pair = new Pair();
  pair.log(pair.b, "copied");
  pair.run(500);
  for (let index = 0; index < KEPT + 5; index++) pair.log(pair.b, "flood");
  pair.run(200);
  assert.match(pair.caveats().join(), /^Events of node2 before .* are incomplete/);
});

Deno.test("a peer keeps the events that a node lost in a power failure, as well as its new events", () => {
  const pair = new Pair();
  for (const text of ["durable", "lost 1", "lost 2"]) pair.log(pair.b, text);
  pair.run(500);
  const [durable] = pair.b.own.events;
  pair.b.own = new NodeLog("node2");
  pair.b.own.add(durable!, 0);
  pair.b.firstId = 2;
  for (const end of [pair.a, pair.b]) end.connect();
  pair.log(pair.b, "restarted");
  pair.run(3000);
  assert.deepEqual(pair.story(), ["durable", "lost 1", "lost 2", "restarted"]);
});

Deno.test("huge and damaged events and a huge report do not block the events after them", () => {
  const pair = new Pair();
  const groups = Array.from({ length: 500 }, (_, n) => ({ name: `g${n}`, states: ["running"] }));
  pair.b.report = { at: 1, volumes: [], groups };
  pair.log(pair.b, "\x01🙂".repeat(50_000), { known: { output: "y".repeat(50_000) } });
  pair.log(pair.b, "damaged", { rule: "" });
  pair.log(pair.b, "after", { known: { ms: Infinity, kept: 1 } });
  pair.run(3000);
  const [huge, ...rest] = pair.story();
  assert.ok(huge!.startsWith("\x01🙂") && huge!.endsWith(" [truncated]"));
  assert.deepEqual(rest, ["after"]);
  assert.deepEqual(pair.a.copy.events[1]!.entry.known, { kept: 1 });
  const report = pair.a.session.report(pair.now)!;
  assert.ok(report.groups.length > 50);
  assert.deepEqual(report, fitReport(pair.b.report));
  assert.equal(pair.a.session.report(pair.now + 5000), null);
});

Deno.test("a datagram is encrypted, short, and valid only between the same two processes", () => {
  const key = new Uint8Array(32).fill(7);
  const [from, to] = [{ node: "n".repeat(63), incarnation: 5 }, { node: "node2", incarnation: 9 }];
  const direction = { cluster: "web", from, to };
  const bytes = Buffer.alloc(FRAGMENT_BYTES, "secret");
  const fragment = { seq: 2 ** 40, index: 1, count: 2, bytes };
  const datagram = encryptFragment({ id: 3, key }, direction, new Uint8Array(12), fragment);
  assert.ok(datagram.length <= SHORT_DATAGRAM && !Buffer.from(datagram).includes("secret"));
  assert.deepEqual(claimsOf(datagram), { node: from.node, keyId: 3 });
  assert.deepEqual(openFragment(key, direction, datagram), fragment);
  assert.equal(openFragment(new Uint8Array(32), direction, datagram), null);
  for (
    const other of [
      { cluster: "mail" },
      { from: to, to: from },
      { from: { ...from, incarnation: 6 } },
      { to: { ...to, incarnation: 10 } },
    ]
  ) assert.equal(openFragment(key, { ...direction, ...other }, datagram), null);
  for (let at = 0; at < datagram.length; at += at < 100 ? 1 : 37) {
    const changed = Uint8Array.from(datagram);
    changed[at]! ^= 0x80;
    assert.equal(openFragment(key, direction, changed), null, `byte ${at}`);
    if (at > 20) assert.equal(openFragment(key, direction, datagram.subarray(0, at)), null);
  }
});
