/** Tests when a FLUSH may be answered without flushing the disks. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import type { WorldOptions } from "./harness.ts";
import { Pair } from "./pair.ts";

/** Sends a FLUSH, which must succeed, and returns whether it was answered synchronously. */
function isAtOnce(pair: Pair, node = 0): boolean {
  const flush = pair.world.request(node, RequestKind.Flush);
  const atOnce = flush.answered !== null;
  pair.settle(100);
  assert.equal(flush.answered, 0);
  return atOnce;
}

function flushed(options: WorldOptions = {}): Pair {
  const pair = Pair.settled({ volatileCache: true, ...options });
  pair.world.request(0, RequestKind.Write, 1);
  pair.settle(100);
  assert.deepEqual([isAtOnce(pair), isAtOnce(pair)], [false, true]);
  return pair;
}

function assertStable({ world }: Pair, block: number, value: number): void {
  assert.deepEqual(world.nodes.map(({ disk }) => disk.stable.get(block)), [value, value]);
}

Deno.test("a FLUSH reaches the disks after each kind of write, but not after a read", () => {
  const pair = flushed();
  const changes = [
    RequestKind.Write,
    RequestKind.Trim,
    RequestKind.Zero,
    RequestKind.ZeroAllocated,
  ];
  for (const kind of [...changes, RequestKind.Read]) {
    pair.world.request(0, kind, 1);
    pair.settle(100);
    assert.equal(isAtOnce(pair), kind === RequestKind.Read);
  }
});

Deno.test("a FLUSH in progress covers neither a later FLUSH nor a concurrent write", () => {
  // Breaks when a FLUSH is assumed to cover all writes acknowledged before its end, instead of its
  // start.
  const pair = flushed();
  pair.world.request(0, RequestKind.Write, 2);
  pair.settle(100);
  const { value } = pair.world.request(0, RequestKind.Write, 3);
  pair.world.request(0, RequestKind.Flush);
  assert.deepEqual([isAtOnce(pair), isAtOnce(pair), isAtOnce(pair)], [false, false, true]);
  assertStable(pair, 3, value);
});

Deno.test("under protocol A, a FLUSH waits for an acknowledged write that the peer has not completed", () => {
  const pair = flushed({ protocol: "A" });
  pair.world.diskMay = (node) => node === 0;
  const write = pair.world.request(0, RequestKind.Write, 2);
  pair.settle(100);
  assert.equal(write.answered, 0);
  pair.world.diskMay = () => true;
  assert.equal(isAtOnce(pair), false);
  assertStable(pair, 2, write.value);
});

Deno.test("the first FLUSH after a promotion or after the peer has rejoined reaches the disks", () => {
  const pair = flushed();
  pair.fail(0, true);
  pair.take(1);
  pair.settle(2000, [1]);
  assert.deepEqual([isAtOnce(pair, 1), isAtOnce(pair, 1)], [false, true]);
  pair.restart(0, true);
  pair.settle(10_000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  assert.equal(isAtOnce(pair, 1), false);
});

Deno.test("a frozen volume holds all FLUSH requests, and answers them when it resumes", () => {
  const pair = flushed();
  pair.world.nodes[0].volume!.lease(0, 0);
  const flushes = Array.from({ length: 5000 }, () => pair.world.request(0, RequestKind.Flush));
  assert.ok(flushes.every(({ answered }) => answered === null));
  pair.settle(100);
  assert.ok(flushes.every(({ answered }) => answered === 0));
});
