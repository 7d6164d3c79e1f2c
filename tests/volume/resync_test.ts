import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { FrameHeader } from "../../src/wire/replication.ts";
import { isFrame } from "./harness.ts";
import { Pair } from "./pair.ts";

const Write = RequestKind.Write;

Deno.test("a resync sends no data for blocks that are equal or zeroed", () => {
  const pair = Pair.settled();
  const [alpha, beta] = pair.world.nodes;
  pair.world.setLink(false);
  const writes = Array.from({ length: 40 }, (_, i) => pair.world.request(0, Write, 100 + 9 * i));
  pair.settle(3000);
  // Give beta half of the writes already, and garbage where alpha has zeroes.
  for (const { blocks, value } of writes.slice(0, 20)) beta.disk.write(blocks[0]!, value, true);
  pair.world.request(0, RequestKind.Zero, 5000, 30);
  for (let block = 5000; block < 5030; block += 2) beta.disk.write(block, 4711, true);
  pair.settle(500);
  let sent = 0;
  pair.world.onDeliver = (to, message) => {
    if (to === 1 && isFrame(message, FrameKind.Resync)) {
      sent += (message as FrameHeader).length / 4096;
    }
  };
  pair.world.setLink(true);
  pair.settle(4000);
  assert.equal(sent, 20);
  for (const [block, value] of alpha.disk.cache) assert.equal(beta.disk.get(block), value);
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
});

Deno.test("a resync copies blocks in ascending order", () => {
  const pair = Pair.settled({ extents: 40 });
  pair.world.setLink(false);
  for (let n = 0; n < 900; n++) pair.world.request(0, Write, (n * 7919) % (40 * 1024));
  pair.settle(4000);
  const seen: number[] = [];
  pair.world.onDeliver = (_to, message) => {
    // The data of a batch that is compared first follows a round trip later.
    const { offset } = message as FrameHeader;
    const isBatch = isFrame(message, FrameKind.Resync) || isFrame(message, FrameKind.Sums);
    if (isBatch && !seen.includes(offset)) seen.push(offset);
  };
  pair.world.setLink(true);
  pair.settle(4000);
  assert.ok(seen.length > 2);
  assert.deepEqual(seen, seen.toSorted((a, b) => a - b));
  assert.equal(pair.world.nodes[0].report!.peers[0]!.outOfSyncBytes, 0);
});

Deno.test("a resync yields to a client's FLUSH as to its other requests", () => {
  const largestBatch = (flushes: boolean) => {
    const pair = Pair.settled();
    pair.world.setLink(false);
    for (let block = 0; block < 600; block += 4) pair.world.request(0, Write, block, 4);
    pair.settle(5000);
    if (flushes) pair.world.request(0, RequestKind.Flush);
    pair.settle(300);
    const lengths: number[] = [];
    pair.world.onDeliver = (_to, message) => {
      if (isFrame(message, FrameKind.Resync)) lengths.push((message as FrameHeader).length);
    };
    pair.world.setLink(true);
    pair.settle(500);
    return Math.max(...lengths) / 4096;
  };
  assert.deepEqual([largestBatch(false), largestBatch(true)], [256, 32]);
});

Deno.test("a resync that makes no progress is logged and restarted", () => {
  const pair = Pair.settled({ resync: { stall: 3000 } });
  const [alpha, beta] = pair.world.nodes;
  pair.world.setLink(false);
  const write = pair.world.request(0, Write, 12, 3);
  pair.settle(3000);
  // Only the reads on alpha hang.
  pair.world.diskMay = (node, what) => node !== 0 || what !== "disk read";
  pair.world.setLink(true);
  pair.settle(2500);
  const stalls = () => alpha.notes.filter(({ rule }) => rule === "resync-stalled");
  assert.equal(alpha.report!.peers[0]!.connection, "SyncSource");
  assert.equal(stalls().length, 0);
  pair.settle(3000);
  assert.equal(stalls().length, 1);
  assert.match(stalls()[0]!.text, /resync to beta stalled for \d+ s; restarting/);
  pair.world.diskMay = () => true;
  pair.settle(5000);
  assert.equal(alpha.report!.peers[0]!.connection, "Connected");
  assert.equal(beta.disk.get(13), write.value);
});

Deno.test("both replicas report the progress of a resync", () => {
  const pair = Pair.settled({ extents: 8 });
  pair.world.setLink(false);
  for (let first = 0; first < 8192; first += 512) pair.world.request(0, Write, first, 512);
  pair.settle(3000);
  let frames = 0;
  pair.world.filter = (to, message) =>
    to === 0 || !isFrame(message, FrameKind.Sums) || ++frames < 4;
  pair.world.setLink(true);
  pair.settle(1500);
  for (const [index, connection] of [[0, "SyncSource"], [1, "SyncTarget"]] as const) {
    const [peer] = pair.world.nodes[index]!.report!.peers;
    assert.equal(peer!.connection, connection);
    assert.equal(peer!.resync!.totalBytes, 8192 * 4096);
    assert.ok(peer!.resync!.doneBytes > 0 && peer!.resync!.doneBytes < 8192 * 4096);
  }
});

Deno.test("an activity log flush that began while the peer was disconnected leaves no dirty blocks after the resync", () => {
  // Breaks when the flush marks copied blocks dirty again, and no resync follows.
  const pair = Pair.settled({ logSlots: 12, extents: 16 });
  const { world } = pair;
  world.setLink(false);
  world.diskMay = (node, what) => node !== 0 || what !== "disk flush";
  const writes = Array.from({ length: 13 }, (_, i) => world.request(0, Write, 1024 * i));
  pair.settle(3000);
  assert.equal(writes[12]!.answered, null, "the log is full until the disk has flushed");
  world.setLink(true);
  pair.settle(3000);
  world.diskMay = () => true;
  pair.settle(3000);
  assert.ok(writes.every(({ answered }) => answered === 0));
  assert.equal(pair.cluster.register.upToDate.length, 2);
  assert.equal(world.nodes[0].report!.peers[0]!.outOfSyncBytes, 0);
});

Deno.test("an interrupted resync keeps the progress of its checkpoints", () => {
  const pair = Pair.settled({ extents: 16 });
  const [alpha, beta] = pair.world.nodes;
  pair.world.setLink(false);
  const blocks = 12_288;
  for (let first = 0; first < blocks; first += 512) pair.world.request(0, Write, first, 512);
  pair.settle(3000);
  let copied = 0;
  pair.world.onDeliver = (to, message) => {
    if (to !== 1 || !isFrame(message, FrameKind.Resync)) return;
    copied += (message as FrameHeader).length / 4096;
  };
  // The connection breaks after three quarters of the blocks have arrived.
  pair.world.filter = (to, message) =>
    to === 0 || !isFrame(message, FrameKind.Resync) || copied < 0.75 * blocks;
  pair.world.setLink(true);
  pair.settle(1000);
  pair.world.setLink(false);
  pair.settle(500);
  const left = alpha.report!.peers[0]!.outOfSyncBytes / 4096;
  assert.ok(left >= blocks - copied && left < 0.75 * blocks, `${left} blocks are left`);
  pair.world.filter = () => true;
  pair.world.setLink(true);
  pair.settle(4000);
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
  for (const [block, value] of alpha.disk.cache) assert.equal(beta.disk.get(block), value);
});

Deno.test("while all blocks differ, a resync compares only samples, until one of them matches", () => {
  const pair = Pair.settled({ extents: 16 });
  const [alpha, beta] = pair.world.nodes;
  pair.world.setLink(false);
  const writes = Array.from(
    { length: 32 },
    (_, n) => pair.world.request(0, Write, 512 * n, 512),
  );
  pair.settle(3000);
  // Give beta the second half of the writes already.
  for (const { blocks, value } of writes.slice(16)) {
    for (const block of blocks) beta.disk.write(block, value, true);
  }
  const [asked, sent] = [[0, 0], [0, 0]];
  pair.world.onDeliver = (to, message) => {
    if (to !== 1 || !(message instanceof FrameHeader)) return;
    const half = message.offset < 8192 * 4096 ? 0 : 1;
    if (message.kind === FrameKind.Sums) asked[half]! += message.length / 4096;
    if (message.kind === FrameKind.Resync) sent[half]! += message.length / 4096;
  };
  pair.world.setLink(true);
  pair.settle(6000);
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
  assert.ok(
    asked[0]! > 0 && asked[0]! < 0.02 * 8192,
    `${asked[0]} of 8192 differing blocks compared`,
  );
  assert.ok(sent[1]! < 0.5 * 8192, `${sent[1]} of 8192 that are equal were sent`);
});

Deno.test("the timeout of a FLUSH that waits for a resync is reset only while the resync progresses", () => {
  // Use long timeouts, because a member that acknowledges nothing for two of them would be removed.
  const patient = { timeout: 10_000, resync: { stall: 60_000 } };
  const pair = Pair.settled({ volatileCache: true, extents: 16, ...patient });
  const { world } = pair;
  for (let first = 0; first < 12_288; first += 512) world.request(0, Write, first, 512);
  pair.settle(100);
  pair.fail(1, true);
  pair.settle(100);
  // Beta is still a member, but may have lost writes that it acknowledged.
  pair.restart(1, true);
  let frames = 0;
  const isCopy = (message: Parameters<typeof world.filter>[1]) =>
    isFrame(message, FrameKind.Sums) || isFrame(message, FrameKind.Resync);
  world.filter = (_, message) => !isCopy(message) || frames > 0;
  world.onDeliver = (_, message) => void (isCopy(message) && frames--);
  pair.settle(500);
  const flush = world.request(0, RequestKind.Flush);
  for (let second = 0; second < 4; second++) {
    const { moves } = flush;
    frames = 4;
    pair.settle(1100);
    assert.ok(flush.moves > moves, `nothing moved in second ${second}`);
  }
  frames = 0;
  pair.settle(2200);
  const { moves } = flush;
  pair.settle(2200);
  assert.deepEqual([flush.moves, flush.answered], [moves, null]);
  frames = Infinity;
  pair.settle(3000);
  assert.equal(flush.answered, 0);
});
