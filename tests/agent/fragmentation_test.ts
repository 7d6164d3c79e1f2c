import assert from "node:assert/strict";
import { Fragmenter, SHORT_DATAGRAM } from "../../src/agent/links/fragmentation.ts";

const BEAT = 200;
const SILENCE = 3 * BEAT;

/** Two ends that exchange heartbeats over a path that drops datagrams longer than `most` bytes. */
class Path {
  most = Infinity;
  now = 0;
  /** The numbers of datagrams sent, and of complete heartbeats received by the second end. */
  sent = 0;
  came = 0;
  readonly #ends: [Fragmenter, Fragmenter] = [
    new Fragmenter(SILENCE, 0),
    new Fragmenter(SILENCE, 0),
  ];

  run(milliseconds: number, length: number): void {
    this.sent = this.came = 0;
    for (const end = this.now + milliseconds; this.now < end; this.now += BEAT) {
      const heartbeat = crypto.getRandomValues(new Uint8Array(length));
      for (const [from, to] of [[0, 1], [1, 0]] as const) {
        for (const datagram of this.#ends[from].split(heartbeat, this.now)) {
          this.sent++;
          if (datagram.length > this.most) continue;
          const whole = this.#ends[to].join(datagram, this.now);
          if (whole === null) continue;
          assert.deepEqual(whole, heartbeat);
          if (to === 1) this.came++;
        }
      }
    }
  }

  /** Restarts the first end, which loses its state. */
  restart(): void {
    this.#ends[0] = new Fragmenter(SILENCE, this.now);
  }

  get isNarrow(): boolean {
    return this.#ends[1].isNarrow(this.now);
  }
}

Deno.test("heartbeats that exceed the path MTU are fragmented until whole ones arrive again", () => {
  const path = new Path();
  path.run(10 * BEAT, 30_000);
  assert.deepEqual(
    [path.came, path.sent, path.isNarrow],
    [10, 20, false],
    "a working path must not use fragments",
  );
  path.most = 1472;
  path.run(5 * BEAT, 30_000);
  assert.ok(path.came > 0 && path.isNarrow, "nothing came for a second");
  path.run(60_000, 30_000);
  assert.ok(path.came >= 60_000 / BEAT, "some did not come");
  path.most = Infinity;
  path.run(5000, 30_000);
  path.run(10 * BEAT, 30_000);
  assert.deepEqual(
    [path.came, path.sent, path.isNarrow],
    [10, 20, false],
    "fragmentation must end",
  );
});

Deno.test("the heartbeats of a peer that starts late get through a path with a small MTU", () => {
  const path = new Path();
  path.most = 0;
  path.run(60_000, 30_000);
  path.run(10 * BEAT, 30_000);
  assert.equal(path.sent, 20, "requests to an absent peer must end");
  path.most = 1472;
  path.restart();
  path.run(5000, 30_000);
  path.run(5000, 30_000);
  assert.ok(path.came >= 5000 / BEAT);
});

Deno.test("short heartbeats are not fragmented, even after an outage", () => {
  const path = new Path();
  path.most = 0;
  path.run(5000, SHORT_DATAGRAM);
  path.most = Infinity;
  path.run(BEAT, SHORT_DATAGRAM);
  path.run(10 * BEAT, SHORT_DATAGRAM);
  assert.deepEqual([path.came, path.sent, path.isNarrow], [10, 20, false]);
});
