/** Two meters exchange heartbeats over simulated links with a known loss and delay. */
import assert from "node:assert/strict";
import { LinkMeter, type LinkQuality } from "../../src/agent/links/link_meter.ts";
import type { Frame, Heartbeat } from "../../src/protocol/messages.ts";

const KEEPALIVE = 200;
const DEADTIME = 1000;

/** The delays after which the n-th heartbeat of a node arrives on a link: none if it is lost. */
type Path = (from: string, link: number, nth: number) => readonly number[];

class End {
  meter: LinkMeter;
  incarnation = 1;
  sent = 0;
  /** Whether the node runs a version that sends no probes. */

  /** @param offset by how much its clock is ahead */
  constructor(readonly node: string, public offset: number) {
    this.meter = new LinkMeter(node, DEADTIME);
  }

  restart(): void {
    this.meter = new LinkMeter(this.node, DEADTIME);
    this.incarnation++;
  }
}

class Pair {
  // The timestamps of node1 wrap around after two seconds.
  readonly node1 = new End("node1", 998_000.25);
  readonly node2 = new End("node2", 86_400_123.5);
  #now = 0;
  readonly #arrivals = new Map<number, (() => void)[]>();

  run(milliseconds: number, path: Path): void {
    for (const end = this.#now + milliseconds; this.#now < end; this.#now++) {
      if (this.#now % KEEPALIVE === 0) this.#send(this.node1, this.node2, path);
      if (this.#now % KEEPALIVE === 70) this.#send(this.node2, this.node1, path);
      for (const arrive of this.#arrivals.get(this.#now) ?? []) arrive();
    }
  }

  /** The quality of both links, as measured at one end. */
  seenBy(end: End): [LinkQuality, LinkQuality] {
    const { node } = end === this.node1 ? this.node2 : this.node1;
    const of = (link: number) => end.meter.quality(node, link, this.#now + end.offset);
    return [of(0), of(1)];
  }

  #send(from: End, to: End, path: Path): void {
    const { node, incarnation } = from;
    const plain = { node, incarnation, body: { type: "HEARTBEAT" } } as Frame;
    const frame = from.meter.stamp(plain, this.#now + from.offset);
    from.sent++;
    for (const link of [0, 1]) {
      for (const at of path(node, link, from.sent).map((delay) => this.#now + delay)) {
        const arrive = () => to.meter.hear(frame, link, 2, at + to.offset);
        this.#arrivals.set(at, [...this.#arrivals.get(at) ?? [], arrive]);
      }
    }
  }
}

const healthy: Path = () => [1];

Deno.test("each link has its own round-trip time, whatever the clocks show", () => {
  const pair = new Pair();
  // Link 1 is slower than the heartbeat interval, and slower in one direction.
  const path: Path = (from, link) => [link === 0 ? 2 : from === "node1" ? 450 : 150];
  pair.run(1400, path);
  for (let round = 0; round < 20; round++) {
    pair.run(KEEPALIVE, path);
    for (const end of [pair.node1, pair.node2]) {
      const seen = pair.seenBy(end).map(({ roundTripMs, lost }) => [roundTripMs, lost]);
      assert.deepEqual(seen, [[4, 0], [600, 0]]);
    }
  }
});

Deno.test("loss is reported for the link and the direction in which it occurs", () => {
  const pair = new Pair();
  pair.run(70_000, (from, link, nth) => from === "node2" && link === 1 && nth % 4 === 0 ? [] : [3]);
  assert.deepEqual(pair.seenBy(pair.node1), [
    { received: 344, lost: 0, loss: 0, roundTripMs: 6 },
    { received: 258, lost: 86, loss: 0.25, frequentLoss: 0.25, roundTripMs: 6 },
  ]);
  assert.deepEqual(pair.seenBy(pair.node2).map(({ loss }) => loss), [0, 0]);
  pair.run(62_000, healthy);
  const [, { lost, loss }] = pair.seenBy(pair.node1);
  assert.deepEqual({ lost, loss }, { lost: 87, loss: 0 });
});

Deno.test("duplicates and reordering are not loss, and do not change the round-trip time", () => {
  const pair = new Pair();
  pair.run(20_000, (_, link, nth) => link === 0 ? [5, 90, 3000] : [nth % 7 === 0 ? 500 : 5]);
  const seen = { received: 94, lost: 0, loss: 0, roundTripMs: 10 };
  assert.deepEqual(pair.seenBy(pair.node1), [seen, seen]);
});

Deno.test("a link that fails in one direction has no round-trip time on either node", () => {
  const pair = new Pair();
  pair.run(2000, healthy);
  pair.run(62_000, (from, link) => from === "node2" && link === 1 ? [] : [1]);
  assert.deepEqual(pair.seenBy(pair.node1)[1], { received: 9, lost: 305, loss: 1 });
  assert.deepEqual(pair.seenBy(pair.node2)[1], { received: 314, lost: 0, loss: 0 });
  pair.run(600, () => [20]);
  assert.equal(pair.seenBy(pair.node1)[1].roundTripMs, 40);
});

Deno.test("the heartbeats that a partition has swallowed are counted when it ends", () => {
  const pair = new Pair();
  pair.run(2000, healthy);
  pair.run(1000 * KEEPALIVE, () => []);
  assert.deepEqual(pair.seenBy(pair.node1)[0], { received: 9, lost: 0, loss: 0 });
  pair.run(2000, healthy);
  assert.deepEqual(pair.seenBy(pair.node1).map(({ lost }) => lost), [1000, 1000]);
});

Deno.test("the reboot of a peer is not loss, and the counters continue", () => {
  const pair = new Pair();
  pair.run(2000, healthy);
  pair.run(5000, () => []);
  pair.node2.restart();
  pair.node2.offset = 17;
  pair.run(2000, healthy);
  assert.deepEqual(pair.seenBy(pair.node1)[0], { received: 13, lost: 0, loss: 0, roundTripMs: 2 });
  assert.equal(pair.seenBy(pair.node2)[0].roundTripMs, 2);
});

Deno.test("extreme numbers cost no time, and links that a node does not have are not measured", () => {
  const meter = new LinkMeter("node1", DEADTIME);
  const most = Number.MAX_SAFE_INTEGER;
  for (const n of [1, most]) {
    const body = { type: "HEARTBEAT", probe: { n, at: most, echo: { node1: [most] } } } as never;
    meter.hear({ node: "node2", incarnation: 1, seq: n, protocol: 1, body }, 0, 1, 0);
  }
  assert.deepEqual(meter.quality("node2", 0, DEADTIME), {
    received: 1,
    lost: most - 2,
    loss: 0.997,
  });
  assert.deepEqual(meter.quality("node2", 1, DEADTIME), {});
  const echoed = () => {
    const { body } = meter.stamp({ body: { type: "HEARTBEAT" } } as Frame, 0);
    return (body as Heartbeat).probe!.echo;
  };
  assert.deepEqual(echoed(), { node2: [most % 1e9] });
  meter.keep((node) => node !== "node2");
  assert.deepEqual(echoed(), {});
});

Deno.test("a link is lossy while it keeps losing heartbeats, but not after a single outage", () => {
  const pair = new Pair();
  const after = (beats: number, isLost: (nth: number) => boolean) => {
    pair.run(beats * KEEPALIVE, (_from, link, nth) => link === 1 && isLost(nth) ? [] : [1]);
    return pair.seenBy(pair.node1).map(({ frequentLoss }) => frequentLoss);
  };
  assert.deepEqual(after(80, (nth) => nth > 10 && nth < 70), [undefined, undefined]);
  assert.deepEqual(after(110, (nth) => nth % 5 < 3), [undefined, 0.6]);
  assert.deepEqual(after(110, () => false), [undefined, undefined]);
});

Deno.test("a distant link may lose more heartbeats than a local one before it is lossy", () => {
  const pair = new Pair();
  const losingEvery = (period: number) => {
    pair.run(110 * KEEPALIVE, (_from, link, nth) => nth % period === 0 ? [] : [link ? 40 : 1]);
    return pair.seenBy(pair.node1).map(({ frequentLoss }) => frequentLoss);
  };
  assert.deepEqual(losingEvery(10), [0.1, undefined]);
  assert.deepEqual(losingEvery(5), [0.2, 0.2]);
  assert.deepEqual(losingEvery(50), [0.02, undefined]);
});

// Breaks when the heartbeats that wait for a busy agent make a fast link look slow.
Deno.test("a pause of an agent is no lasting round-trip time, but a slow link is", () => {
  const pair = new Pair();
  const lasting = (link: number) => pair.node1.meter.lastingTrip("node2", link);
  const usual: Path = (_, link) => [link === 0 ? 1 : 400];
  pair.run(2000, usual);
  // The heartbeats 11 to 25 of node2 are all read at 4,880 ms.
  const paused: Path = (from, link, nth) =>
    from === "node2" && link === 0 && nth <= 25
      ? [10 + (25 - nth) * KEEPALIVE]
      : usual(from, link, nth);
  pair.run(2881, paused);
  assert.deepEqual([lasting(0), lasting(1)], [11, 800]);
});
