import assert from "node:assert/strict";
import { EXTENT_BYTES } from "../../src/volume/disk/layout.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

const SMALL = 16 * EXTENT_BYTES;
const LARGE = 20 * EXTENT_BYTES;
/** A block beyond the original end of the volume. */
const NEW = 17 * 1024 + 5;

/** Increases the configured size on both nodes. */
function enlarge(pair: Pair): void {
  for (const node of pair.world.nodes) node.resize(LARGE);
}

/** The current sizes of both replicas, in bytes. */
function sizes(pair: Pair): number[] {
  return pair.world.nodes.map(({ report }) => report!.size);
}

/** Returns a pair in which beta has grown, but its RESIZED has not reached the Primary alpha. */
function halfGrown(pair = Pair.settled()): Pair {
  pair.world.filter = (_, message) => !("type" in message && message.type === "RESIZED");
  enlarge(pair);
  pair.settle(1500);
  assert.deepEqual(sizes(pair), [SMALL, LARGE]);
  return pair;
}

/** The problem that the Primary reports for its resize, or undefined if no resize is pending. */
function problem(pair: Pair): string | null | undefined {
  return pair.world.nodes[0].report!.growth?.problem;
}

Deno.test("both replicas grow while clients write, and writes to the new space are replicated", () => {
  for (const internalMetadata of [true, false]) {
    const pair = Pair.settled({ internalMetadata });
    const { world } = pair;
    const [alpha, beta] = world.nodes;
    const early = world.request(0, RequestKind.Write, NEW);
    assert.equal(early.answered, 22);
    const writes = [];
    enlarge(pair);
    while (alpha.report!.size < LARGE) {
      writes.push(world.request(0, RequestKind.Write, (writes.length * 1031) % (16 * 1024)));
      // The Primary must never be larger than the Secondary.
      assert.ok(beta.report!.size >= alpha.report!.size);
      pair.settle(10);
      assert.ok(writes.length < 100);
    }
    const late = world.request(0, RequestKind.Write, NEW, 3);
    pair.settle(100);
    for (const { answered } of [...writes, late]) assert.equal(answered, 0);
    assert.equal(alpha.report!.growth, undefined);
    assert.equal(beta.disk.get(NEW + 2), late.value);
    for (const { blocks: [block] } of writes) {
      assert.equal(beta.disk.get(block!), alpha.disk.get(block!));
    }
    assert.equal(
      world.nodes.filter(({ notes }) => notes.some((one) => one.rule === "session-lost")).length,
      0,
    );
  }
});

Deno.test("a resize reports a disk that is too small or an outdated configuration, and continues once that is fixed", () => {
  const pair = Pair.settled();
  const { world } = pair;
  const [alpha, beta] = world.nodes;
  alpha.resize(LARGE);
  pair.settle(500);
  assert.match(problem(pair)!, /^the configuration on beta specifies 67108864 bytes/);
  beta.disk.missing = "4096 bytes are missing";
  beta.resize(LARGE);
  alpha.volume!.handleCommand({ type: "operate", id: 1, what: "resize" });
  pair.settle(500);
  assert.equal(problem(pair), "beta: 4096 bytes are missing");
  assert.deepEqual(sizes(pair), [SMALL, SMALL]);
  beta.disk.missing = null;
  alpha.disk.missing = "8192 bytes are missing";
  alpha.volume!.handleCommand({ type: "operate", id: 2, what: "resize" });
  pair.settle(500);
  assert.equal(problem(pair), "alpha: 8192 bytes are missing");
  assert.equal(beta.report!.size, SMALL);
  alpha.disk.missing = null;
  // The resize is also retried without an operator command.
  pair.settle(1500);
  assert.deepEqual(sizes(pair), [LARGE, LARGE]);
});

Deno.test("a resize waits for a disconnected peer, and a replica that missed it grows when it returns", () => {
  const pair = Pair.settled();
  const { world } = pair;
  const [alpha, beta] = world.nodes;
  world.setLink(false);
  enlarge(pair);
  pair.settle(3000);
  assert.equal(problem(pair), "the volume will grow when beta is connected");
  world.setLink(true);
  // The Primary fails after the Secondary has grown, but before it has grown itself.
  halfGrown(pair);
  pair.fail(0, true);
  world.filter = () => true;
  pair.settle(100, [1]);
  pair.take(1);
  assert.equal(beta.report!.role, "Primary");
  const write = world.request(1, RequestKind.Write, NEW);
  pair.settle(3000, [1]);
  assert.equal(write.answered, 0);
  pair.restart(0, true);
  pair.settle(4000);
  assert.equal(alpha.report!.size, LARGE);
  assert.equal(alpha.disk.get(NEW), write.value);
  assert.equal(beta.report!.peers[0]!.connection, "Connected");
});

Deno.test("a resize zeroes the data that the Secondary has beyond the end of its Primary", () => {
  const pair = halfGrown();
  const { world } = pair;
  const [alpha, beta] = world.nodes;
  // Simulate leftover data from a discarded history.
  beta.disk.write(NEW, 4711, true);
  world.filter = () => true;
  world.setLink(false);
  world.setLink(true);
  pair.settle(12_000);
  assert.equal(alpha.report!.size, LARGE);
  assert.equal(beta.disk.get(NEW), 0);
});

Deno.test("a Secondary finishes zeroing for a resize before it accepts writes as Primary", () => {
  const pair = halfGrown();
  const { world } = pair;
  const [, beta] = world.nodes;
  // Alpha repeats RESIZE, and fails while beta is still zeroing the space beyond alpha's end.
  world.filter = () => true;
  world.diskMay = (node, what) => node !== 1 || what !== "disk zero";
  world.setLink(false);
  world.setLink(true);
  pair.settle(1500);
  assert.ok(world.pending.some(({ node, what }) => node === 1 && what === "disk zero"));
  pair.fail(0, true);
  pair.settle(100, [1]);
  pair.take(1);
  const early = beta.report!.role === "Primary" ? world.request(1, RequestKind.Write, NEW) : null;
  pair.settle(3000, [1]);
  world.diskMay = () => true;
  pair.settle(3000, [1]);
  assert.equal(beta.report!.role, "Primary");
  const write = early ?? world.request(1, RequestKind.Write, NEW);
  pair.settle(3000, [1]);
  assert.equal(write.answered, 0);
  assert.equal(beta.disk.get(NEW), write.value);
});

Deno.test("a replica that is promoted during a resize grows together with its new Secondary", () => {
  const pair = Pair.settled();
  const { world } = pair;
  const [alpha, beta] = world.nodes;
  world.diskMay = (node, what) => node !== 1 || what !== "disk zero";
  enlarge(pair);
  pair.settle(500);
  const zeroing = world.pending.filter(({ node, what }) => node === 1 && what === "disk zero");
  assert.ok(zeroing.length > 0);
  alpha.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(100);
  pair.cluster.release(alpha);
  pair.settle(100);
  pair.take(1);
  pair.settle(100);
  assert.equal(beta.report!.peers[0]!.connection, "Connected");
  world.diskMay = () => true;
  pair.settle(3000);
  assert.deepEqual(sizes(pair), [LARGE, LARGE]);
});

Deno.test("a replica that is promoted by force grows to its configured size before it serves", () => {
  // Breaks when an enlarged file system does not mount on the only remaining replica.
  const pair = Pair.settled();
  const { world } = pair;
  const [, beta] = world.nodes;
  pair.fail(0, true);
  world.setLink(false);
  beta.resize(LARGE);
  pair.settle(3000, [1]);
  assert.equal(beta.report!.size, SMALL);
  const { replicaId, generations: { current: generation } } = pair.superblock(1);
  const record = { generation, upToDate: [replicaId] };
  const force = { type: "promote", epoch: 90, version: 90, lineage: "forced", record } as const;
  beta.volume!.handleCommand(force);
  // A demotion cancels the promotion that is waiting for the resize.
  beta.volume!.handleCommand({ type: "demote", forced: true });
  pair.settle(1000, []);
  assert.equal(beta.report!.role, "Secondary");

  world.diskMay = (node, what) => node !== 1 || what !== "disk zero";
  beta.resize(LARGE + EXTENT_BYTES);
  beta.volume!.handleCommand(force);
  pair.settle(1000, []);
  assert.equal(beta.report!.role, "Secondary");
  world.diskMay = () => true;
  pair.settle(1000, []);
  const { role, size } = beta.report!;
  assert.deepEqual({ role, size }, { role: "Primary", size: LARGE + EXTENT_BYTES });
});
