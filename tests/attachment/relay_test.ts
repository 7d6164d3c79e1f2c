/** Tests the relay that forwards requests for a shared volume. The test plays the Primary. */
import assert from "node:assert/strict";
import { Relay } from "../../src/attachment/relay.ts";
import type { RelayNews } from "../../src/attachment/relay_types.ts";
import { EPERM } from "../../src/attachment/types.ts";
import { ESHUTDOWN } from "../../src/volume/context.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import type { DataHeader } from "../../src/wire/replication.ts";
import { READ, SETTINGS, ticketOf } from "./settings.ts";

const MIB = 1 << 20;

class Bench {
  readonly sent: DataHeader[] = [];
  readonly answers: [id: number, errno: number][] = [];
  readonly news: RelayNews[] = [];
  readonly offers: (number | null)[] = [];
  isCached = true;
  readonly relay = new Relay({
    ...{ dial() {}, hangUp() {}, sendControl() {}, copy() {}, release() {}, note() {} },
    sendData: (header) => this.sent.push({ ...header }),
    answer: (id, errno) => this.answers.push([id, errno]),
    readLocally: () => this.isCached,
    offer: (size) => this.offers.push(size),
    tell: (news) => this.news.push(news),
  }, SETTINGS);

  /** Opens the volume in the given epoch. Epoch 0 opens it read-only. */
  constructor(epoch: number, inherited: string | null = null) {
    this.relay.handleCommand({ type: "open", id: 1, epoch, continuity: inherited });
    this.attach("a", epoch);
  }

  attach(node: string, epoch: number, continuity = "first"): void {
    const ticket = epoch === 0 ? null : ticketOf("web", epoch);
    const assignment = { primary: { node, epoch: 1 }, ticket, mustReach: false, probes: false };
    this.relay.tick(0, { epoch, until: 100 });
    this.relay.handleCommand({ type: "assign", assignment });
    this.relay.turn();
    this.relay.connected();
    this.relay.control({ type: "ATTACHED", size: 64 * MIB, continuity });
    this.relay.turn();
  }

  write(id: number, length = 512): void {
    this.relay.request({ id, kind: RequestKind.Write, offset: 0, length, fua: false, buffer: 0 });
    this.relay.turn();
  }

  answer(header: DataHeader, kind = FrameKind.Wrote): void {
    this.relay.frame({ ...header, kind }, -1);
    this.relay.turn();
  }
}

Deno.test("a long write fills the window, and only its unanswered parts are resent", () => {
  const bench = new Bench(1);
  bench.write(7, 9 * MIB);
  assert.equal(bench.sent.length, 8);
  bench.answer(bench.sent[1]!);
  const unanswered = bench.sent.splice(0).toSpliced(1, 1);
  bench.attach("b", 1);
  assert.deepEqual(bench.sent, unanswered);
  bench.relay.control({ type: "FAILED", seq: unanswered.shift()!.seq, errno: 5 });
  assert.deepEqual(bench.answers, []);
  for (const part of unanswered) bench.answer(part);
  assert.deepEqual(bench.answers, [[7, 5]]);
});

Deno.test("requests wait while the group has no lease", () => {
  const bench = new Bench(1);
  bench.relay.tick(100, { epoch: 1, until: 100 });
  bench.write(1);
  assert.equal(bench.sent.length, 0);
  bench.relay.tick(110, { epoch: 1, until: 200 });
  bench.relay.turn();
  assert.equal(bench.sent.length, 1);
});

Deno.test("an answer of the wrong kind ends the connection and completes nothing", () => {
  const bench = new Bench(1);
  bench.write(1);
  bench.answer(bench.sent[0]!, FrameKind.Flushed);
  assert.deepEqual([bench.answers, bench.relay.status?.state], [[], "connecting"]);
});

Deno.test("a pending write fails instead of being resent if the continuity id or the epoch changes", () => {
  for (const [epoch, continuity] of [[1, "second"], [2, "first"]] as const) {
    const bench = new Bench(1);
    bench.write(1);
    bench.attach("b", epoch, continuity);
    assert.deepEqual([bench.sent.length, bench.answers], [1, [[1, ESHUTDOWN]]]);
    assert.deepEqual([bench.news.at(-1)!.type, bench.offers.at(-1)], ["attachmentFailed", null]);
  }
});

Deno.test("a relay with adopted clients opens only if the volume's continuity id is unchanged", () => {
  assert.equal(new Bench(2, "first").news.at(-1)!.type, "opened");
  assert.equal(new Bench(2, "older").news.at(-1)!.type, "refused");
});

Deno.test("a read-only attachment becomes writable without ending its export", () => {
  const bench = new Bench(0);
  bench.write(1);
  bench.relay.handleCommand({ type: "open", id: 2, epoch: 3, continuity: null });
  bench.write(2);
  assert.deepEqual([bench.sent, bench.answers], [[], [[1, EPERM]]]);
  bench.attach("a", 3);
  assert.deepEqual([bench.sent.length, bench.offers], [1, [64 * MIB]]);
});

Deno.test("a read-only attachment cannot become writable after the volume has lost writes", () => {
  const bench = new Bench(0);
  bench.attach("b", 0, "second");
  bench.relay.handleCommand({ type: "open", id: 2, epoch: 3, continuity: null });
  assert.deepEqual(bench.news.at(-1), { type: "refused", id: 2, fault: "writes-lost" });
});

Deno.test("a close waits for requests unless it is forced", () => {
  const bench = new Bench(1);
  bench.write(1);
  bench.relay.handleCommand({ type: "close", id: 2, forced: false });
  bench.relay.handleCommand({ type: "close", id: 3, forced: true });
  assert.deepEqual(bench.news.slice(1), [{ type: "closed", id: 3 }]);
  assert.deepEqual(bench.answers, [[1, ESHUTDOWN]]);
});

Deno.test("a silent Primary ends the connection, but a pause of the relay does not", () => {
  const { relay } = new Bench(1);
  const stateAt = (now: number) => {
    relay.tick(now, { epoch: 1, until: Infinity });
    relay.turn();
    return relay.status?.state;
  };
  const { redialAfter, pingInterval } = SETTINGS;
  assert.equal(stateAt(10 * redialAfter), "attached");
  for (let now = 10 * redialAfter; now < 11 * redialAfter; now += pingInterval) stateAt(now);
  assert.equal(relay.status?.state, "connecting");
});

Deno.test("a local read sends no frame, and is tried only if the read could be forwarded", () => {
  const outcome = (prepare: (bench: Bench) => unknown) => {
    const bench = new Bench(1);
    prepare(bench);
    bench.relay.request(READ);
    bench.relay.turn();
    return [bench.answers.filter(([, errno]) => errno === 0).length, bench.sent.length];
  };
  assert.deepEqual(outcome(() => {}), [1, 0]);
  assert.deepEqual(outcome((bench) => bench.isCached = false), [0, 1]);
  assert.deepEqual(outcome((bench) => bench.attach("b", 1)), [0, 1]);
  const obstacles: ((bench: Bench) => void)[] = [
    ({ relay }) => relay.tick(100, { epoch: 1, until: 100 }),
    ({ relay }) => relay.disconnected("reset"),
    ({ relay }) => relay.control({ type: "EVICTED" }),
    ({ relay }) => relay.control({ type: "ATTACHED", size: MIB, continuity: "second" }),
    (bench) => bench.attach("a", 2),
  ];
  for (const obstacle of obstacles) assert.deepEqual(outcome(obstacle), [0, 0], `${obstacle}`);
});

Deno.test("only the answer to the newest question for the writers counts", () => {
  const { relay, news } = new Bench(1);
  for (const question of [1, 2]) relay.handleCommand({ type: "askWriters", question });
  relay.control({ type: "PONG", session: 1, question: 1, writers: [] });
  relay.control({ type: "PONG", session: 1, question: 2 });
  relay.control({ type: "PONG", session: 1, question: 2, writers: ["a"] });
  assert.deepEqual(news.slice(1), [{ type: "writers", question: 2, nodes: ["a"] }]);
});
