/** Tests the flush that is sent ahead of a client's FLUSH: what it saves, costs and must not cover. */
import assert from "node:assert/strict";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { Committer } from "./committer.ts";
import { DamagedPair, EIO } from "./damaged_pair.ts";
import { isFrame, type Request, type WorldOptions } from "./harness.ts";
import { TimedPair } from "./timed_disk.ts";

const [ALPHA, BETA] = [0, 1] as const;
const COMMITS = [
  ["an overwrite", "1F", 1],
  ["an append with a journal", "11FU", 3],
  ["SQLite", "11FU1F1F", 5],
  ["a TRIM and a ZERO", "1TZF", 3],
] as const;

for (const [name, script, trips] of COMMITS) {
  Deno.test(`the FLUSH in a commit of ${name} needs no round trip and no additional flush`, () => {
    const client = new Committer();
    const flushes = script.split("F").length - 1;
    assert.equal(client.run(script), trips + flushes);
    client.learn(script).peerFlushes = 0;
    for (let n = 0; n < 20; n++) assert.equal(client.run(script), trips);
    assert.equal(client.peerFlushes, 20 * flushes);
  });
}

Deno.test("a commit of one to three concurrent writes takes one round trip and one flush", () => {
  // Breaks when the flush does not wait for the end of the burst.
  const [client, random] = [new Committer(), new SeededRandom(1)];
  const commit = () => client.run(`${1 + random.below(3)}F`);
  for (let n = 0; n < 40; n++) commit();
  client.peerFlushes = 0;
  for (let n = 0; n < 100; n++) assert.equal(commit(), 1);
  assert.equal(client.peerFlushes, 100);
});

Deno.test("a client that starts to stream causes one early flush, which covers no later write", () => {
  const client = new Committer().learn("1F");
  client.peerFlushes = 0;
  assert.equal(client.run("1".repeat(100) + "F"), 101);
  assert.equal(client.peerFlushes, 2);
  // Breaks when a single exception makes the Primary forget the pattern for long.
  client.run("1F".repeat(6));
  assert.equal(client.run("1F"), 1);
});

Deno.test("with slow flushes, wrong guesses add less than 5 % to the flushes of any pattern", () => {
  // Breaks when a guess costs nothing, or earns more than the round trip that it has saved.
  const random = new SeededRandom(1);
  const patterns = [4, 9, 20].map((period) => (n: number) => n % period === 0 ? 2 : 1);
  const added = [...patterns, () => random.is(0.2) ? 2 : 1].map((length) => {
    const timed = new TimedPair({ extents: 1 });
    for (const disk of timed.disks) disk.speed = { ...disk.speed, latency: 20 };
    const before = timed.disks[BETA].flushTimes.length;
    for (let n = 0; n < 400; n++) {
      for (let block = length(n); block > 0; block--) timed.burst(1, () => [block, 1]);
      timed.flush();
    }
    return timed.disks[BETA].flushTimes.length - before - 400;
  });
  assert.ok(Math.max(...added) > 0 && Math.max(...added) < 20, `added to 400 flushes: ${added}`);
});

Deno.test("nothing is flushed early under protocol A", () => {
  const client = new Committer({ protocol: "A" }).learn("1F");
  client.peerFlushes = 0;
  client.run("1");
  client.pair.settle(100);
  assert.equal(client.peerFlushes, 0);
  assert.equal(client.run("F"), 1);
});

/** Returns a client whose last write has been acknowledged, while one disk still flushes early. */
function flushing(slow: number, options: WorldOptions = {}): Committer {
  const client = new Committer(options).learn("1F");
  client.world.diskMay = (node, what) => node !== slow || what !== "disk flush";
  client.run("1");
  const pending = client.world.pending.map(({ node, what }) => [node, what]);
  assert.deepEqual(pending, [[slow, "disk flush"]]);
  return client;
}

/** Sends a FLUSH, which must wait. */
function waitingFlush(client: Committer): Request {
  const flush = client.send("F")[0]!;
  client.pair.settle(20);
  assert.equal(flush.answered, null);
  return flush;
}

/** Lets all disks work. At the moment of its answer, the FLUSH must be durable on these nodes. */
function finish(client: Committer, flush: Request, nodes: number[] = [ALPHA, BETA]): void {
  const { world, pair } = client;
  const { onAnswer } = world;
  world.onAnswer = (request, errno) => {
    if (request === flush) client.assertDurable(nodes);
    onAnswer(request, errno);
  };
  world.diskMay = () => true;
  pair.settle(10_000);
  assert.equal(flush.answered, 0);
}

Deno.test("the FLUSH requests of several connections wait for the early flush on each disk", () => {
  for (const slow of [ALPHA, BETA]) {
    const client = flushing(slow);
    client.peerFlushes = 0;
    const [first, second] = [waitingFlush(client), waitingFlush(client)];
    finish(client, first);
    assert.deepEqual([second.answered, client.peerFlushes], [0, 0]);
  }
});

Deno.test("a write of another connection during the early flush needs a flush of its own", () => {
  const client = flushing(BETA);
  const first = waitingFlush(client);
  client.run("1");
  finish(client, waitingFlush(client));
  assert.equal(first.answered, 0);
});

Deno.test("the local part of an early flush waits for the local write", () => {
  const client = new Committer().learn("1F");
  client.world.diskMay = (node, what) => node === BETA || what !== "disk write";
  client.send("1");
  client.pair.settle(20);
  client.world.diskMay = () => true;
  client.pair.settle(20);
  assert.equal(client.run("F"), 0);
});

Deno.test("a FLUSH that overtakes a write does not wait for it, and does not cover it", () => {
  const client = new Committer().learn("11F");
  client.run("1");
  client.world.diskMay = (node, what) => node === BETA || what !== "disk write";
  client.send("1");
  const flush = client.send("F")[0]!;
  client.pair.settle(20);
  assert.equal(flush.answered, 0);
  client.world.diskMay = () => true;
  client.pair.settle(20);
  client.run("F");
});

Deno.test("an early flush that is lost with its session is repeated for the FLUSH", () => {
  for (const isWaiting of [true, false]) {
    const client = new Committer().learn("1F");
    const { world, pair } = client;
    world.filter = (_, frame) => !isFrame(frame, FrameKind.Flush);
    client.run("1");
    const flush = isWaiting ? waitingFlush(client) : null;
    world.setLink(false);
    world.nodes[BETA]!.connection!.queues[BETA]!.length = 0;
    world.filter = () => true;
    world.setLink(true);
    if (!isWaiting) pair.settle(2000);
    finish(client, flush ?? client.send("F")[0]!);
    assert.equal(pair.cluster.register.upToDate.length, 2);
  }
});

Deno.test("a FLUSH waits for the resync of a peer that lost power during the early flush", () => {
  const client = flushing(BETA);
  const flush = waitingFlush(client);
  client.pair.fail(BETA, true);
  client.pair.restart(BETA, true);
  finish(client, flush);
});

Deno.test("a commit survives a power failure of both nodes directly after its FLUSH", () => {
  const client = new Committer().learn("11FU");
  const { pair, world } = client;
  assert.equal(client.run("11F"), 2);
  for (const node of [ALPHA, BETA]) pair.fail(node, true);
  for (const node of [ALPHA, BETA]) pair.restart(node, true);
  pair.settle(10_000);
  pair.take(ALPHA);
  pair.settle(5000);
  client.assertDurable();
  assert.deepEqual(world.nodes[ALPHA]!.disk.cache, world.nodes[BETA]!.disk.cache);
});

Deno.test("an agent that follows a crash during the early flush executes the FLUSH in full", () => {
  const client = flushing(ALPHA);
  client.pair.fail(ALPHA, false);
  client.world.diskMay = () => true;
  client.pair.restart(ALPHA);
  client.pair.settle(10_000);
  client.pair.take(ALPHA);
  client.pair.settle(5000);
  assert.equal(client.run("F"), 1);
});

Deno.test("a FLUSH after an early flush waits until a disconnected member has been removed", () => {
  const client = new Committer().learn("1F");
  const { pair, world } = client;
  client.run("1");
  world.setLink(false);
  pair.settle(10);
  finish(client, waitingFlush(client));
  assert.equal(pair.cluster.register.upToDate.length, 1);
});

Deno.test("an early flush does not count for a member that has left and joined again", () => {
  const client = new Committer().learn("1F");
  const { pair, world } = client;
  client.run("1");
  world.setLink(false);
  pair.settle(100);
  world.setLink(true);
  pair.settle(5000);
  assert.equal(client.run("F"), 1);
  world.setLink(false);
  client.send("1");
  pair.settle(5000);
  assert.equal(pair.cluster.register.upToDate.length, 1);
  world.setLink(true);
  pair.settle(5000);
  assert.deepEqual([client.run("F"), client.run("1F")], [1, 1]);
});

Deno.test("if the early flush fails on the peer, the FLUSH waits for the peer's removal", () => {
  const client = flushing(BETA);
  const flush = waitingFlush(client);
  client.world.nodes[BETA]!.disk.writeError = EIO;
  finish(client, flush, [ALPHA]);
  assert.deepEqual(client.pair.cluster.register.upToDate, ["aaaaaaaa"]);
});

Deno.test("if the early flush fails locally, only a diskless Primary answers the FLUSH", () => {
  for (const onIoError of ["detach", "hand-over"] as const) {
    for (const isWaiting of [true, false]) {
      const client = flushing(ALPHA, { onIoError });
      const { pair, world } = client;
      const waiting = isWaiting ? waitingFlush(client) : null;
      world.nodes[ALPHA]!.disk.writeError = EIO;
      world.diskMay = () => true;
      client.pass();
      const flush = waiting ?? client.send("F")[0]!;
      assert.equal(flush.answered, null);
      pair.settle(2000);
      assert.equal(flush.answered === 0, onIoError === "detach");
      assert.equal(pair.cluster.register.upToDate.length, onIoError === "detach" ? 1 : 2);
      client.assertDurable([BETA]);
    }
  }
});

Deno.test("a diskless Primary commits in one round trip", () => {
  const client = new Committer({ onIoError: "detach" }).learn("1F");
  client.world.nodes[ALPHA]!.volume!.writebackFailed(EIO);
  client.pair.settle(500);
  assert.equal(client.run("1"), 1);
  assert.equal(client.send("F")[0]!.answered, 0);
  client.assertDurable([BETA]);
});

Deno.test("a demotion during an early flush leaves nothing behind for the next epoch", () => {
  const client = flushing(BETA);
  const { pair, world } = client;
  const flush = waitingFlush(client);
  world.nodes[ALPHA]!.volume!.handleCommand({ type: "demote", forced: true });
  world.diskMay = () => true;
  pair.settle(10_000, [BETA]);
  assert.notEqual(flush.answered ?? 0, 0);
  pair.take(ALPHA);
  pair.settle(5000);
  client.run("1F");
  assert.equal(client.run("1F"), 1);
});

Deno.test("a block that turns bad after the early flush is repaired durably", () => {
  const damaged = new DamagedPair({ volatileCache: true });
  const client = new Committer({}, damaged.pair).learn("1F");
  const { blocks: [block], value } = client.send("1")[0]!;
  client.pair.settle(20);
  damaged.bad(ALPHA, block!);
  assert.deepEqual(damaged.read(block!), [value]);
  assert.equal(client.run("F"), 0);
});

Deno.test("an early flush does not settle a later removal from the damage list", () => {
  // Breaks when the write to a disputed block is acknowledged while the peer still lists the block.
  const damaged = new DamagedPair({ volatileCache: true });
  const { pair, pair: { world } } = damaged;
  damaged.write(100);
  damaged.rot(ALPHA, 100);
  damaged.operate("verify");
  assert.deepEqual(pair.superblock(BETA).annex!.damage.disputed, [100, 1]);
  const client = new Committer({}, pair).learn("1F");
  world.diskMay = (node, what) => node === ALPHA || what !== "disk meta";
  const requests = [world.request(ALPHA, RequestKind.Write, 100), ...client.send("1")];
  pair.settle(100);
  requests.push(...client.send("F"));
  pair.settle(100);
  assert.equal(requests[0]!.answered, null);
  finish(client, requests[0]!);
  assert.deepEqual(requests.map(({ answered }) => answered), [0, 0, 0]);
  assert.deepEqual(pair.superblock(BETA).annex!.damage.disputed, []);
});

Deno.test("nothing is flushed early on a peer that is being resynchronized", () => {
  // Breaks when commits wait for a flush of the resync's data on a replica that is no member.
  const client = new Committer().learn("1F");
  const { pair, world } = client;
  world.setLink(false);
  client.send("1");
  pair.settle(5000);
  client.send("F");
  world.diskMay = (node, what) => node === ALPHA || what !== "disk read";
  world.setLink(true);
  pair.settle(1200);
  assert.equal(world.nodes[ALPHA]!.report!.peers[0]!.connection, "SyncSource");
  client.peerFlushes = 0;
  client.run("1");
  assert.equal(client.peerFlushes, 0);
});
