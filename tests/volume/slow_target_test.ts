/** A Secondary whose disk is much slower than the link, or completes no flush. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { FLAG_FUA, type FrameHeader } from "../../src/wire/replication.ts";
import { isFrame, type WorldOptions } from "./harness.ts";
import { Pair } from "./pair.ts";

const BLOCKS_PER_MIB = 256;

/** Returns a disconnected pair in which beta has missed the first `mib` MiB. */
function diverged(mib: number, options: WorldOptions = {}): Pair {
  const pair = Pair.settled({ extents: mib / 4 + 1, volatileCache: true, ...options });
  pair.world.setLink(false);
  for (let first = 0; first < mib * BLOCKS_PER_MIB; first += 512) {
    pair.world.request(0, RequestKind.Write, first, 512);
  }
  pair.settle(5000);
  return pair;
}

/** Makes each checkpoint last as long as its data needs. Returns their sizes in MiB, as they occur. */
function limitDisk({ world }: Pair, mibPerSecond: number, latency = 0): number[] {
  const sizes: number[] = [];
  let [cached, busyUntil] = [0, 0];
  world.onDeliver = (_to, message) => {
    if (isFrame(message, FrameKind.Resync)) cached += (message as FrameHeader).length / 2 ** 20;
    if (!isFrame(message, FrameKind.Flush)) return;
    busyUntil = Math.max(busyUntil, world.now) + latency + 1000 * cached / mibPerSecond;
    sizes.push(cached);
    cached = 0;
  };
  world.diskMay = (node, what) => node === 0 || what !== "disk flush" || world.now >= busyUntil;
  return sizes;
}

// Two windows of batches, or 16 MiB, can exceed the limit.
for (const [mibPerSecond, least, most] of [[4, 8, 24], [40, 20, 40], [1000, 48, 128]] as const) {
  Deno.test(`a resync keeps a disk of ${mibPerSecond} MiB/s busy without a timeout`, () => {
    const pair = diverged(160);
    const [alpha, beta] = pair.world.nodes;
    const [sizes, known] = [limitDisk(pair, mibPerSecond), alpha.notes.length];
    pair.world.setLink(true);
    pair.settle(1500 + 1000 * 160 / mibPerSecond);
    assert.deepEqual(alpha.notes.slice(known).filter(({ rule }) => rule === "session-lost"), []);
    assert.equal(alpha.report!.peers[0]!.connection, "Connected");
    assert.ok(Math.max(...sizes) >= least && Math.max(...sizes) <= most, `${sizes} MiB`);
    for (const [block, value] of alpha.disk.cache) assert.equal(beta.disk.stable.get(block), value);
  });
}

Deno.test("checkpoints grow despite a flush latency that exceeds the stall limit", () => {
  const pair = diverged(160, { timeout: 4000, resync: { stall: 1000 } });
  const [alpha] = pair.world.nodes;
  const [sizes, known] = [limitDisk(pair, Infinity, 1200), alpha.notes.length];
  pair.world.setLink(true);
  pair.settle(10_000);
  assert.deepEqual(alpha.notes.slice(known).filter(({ rule }) => rule === "session-lost"), []);
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0, `${sizes} MiB`);
});

Deno.test("a resync that waits for a hung checkpoint is restarted", () => {
  const pair = diverged(48);
  const [alpha] = pair.world.nodes;
  const known = alpha.notes.length;
  limitDisk(pair, 0.001);
  pair.world.setLink(true);
  pair.settle(12_000);
  assert.ok(alpha.notes.slice(known).some(({ rule }) => rule === "resync-stalled"));
  limitDisk(pair, 1000);
  pair.settle(5000);
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
});

Deno.test("the hung checkpoint of a member delays a FLUSH only by a few replication timeouts", () => {
  const pair = Pair.settled({ volatileCache: true, resync: { stall: 60_000 } });
  pair.world.request(0, RequestKind.Write, 0, 512);
  pair.settle(100);
  pair.fail(1, true);
  const sizes = limitDisk(pair, 0.001);
  pair.restart(1, true);
  pair.settle(500);
  const flush = pair.world.request(0, RequestKind.Flush);
  pair.settle(500);
  assert.deepEqual([sizes, flush.answered], [[2], null]);
  pair.settle(5000);
  assert.equal(flush.answered, 0);
});

for (const [name, kind] of [["FLUSH", RequestKind.Flush], ["FUA", RequestKind.Zero]] as const) {
  Deno.test(`a member that only acknowledges cached writes is removed when a ${name} waits`, () => {
    const pair = Pair.settled({ volatileCache: true });
    pair.world.diskMay = (node, what) => node === 0 || what !== "disk flush";
    const request = pair.world.request(0, kind, 500, 1, true);
    for (let block = 0; block < 60; block++) {
      pair.world.request(0, RequestKind.Write, block);
      pair.settle(100);
    }
    assert.equal(request.answered, 0);
    assert.notEqual(pair.world.nodes[0].report!.peers[0]!.disk, "UpToDate");
  });
}

Deno.test("a write carries FUA only from JOIN on, and earlier ones survive a later power failure", () => {
  const pair = diverged(24);
  const { world } = pair;
  limitDisk(pair, 20);
  const [limit, seen] = [world.onDeliver, [] as string[]];
  let joinAt = Infinity;
  // Delay JOINED, so that some writes are sent while beta is joining.
  world.filter = (to) => to === 1 || world.now < joinAt || world.now > joinAt + 100;
  world.onDeliver = (to, message) => {
    limit(to, message);
    if ("type" in message && message.type === "JOIN") joinAt = world.now;
    if (!isFrame(message, FrameKind.Write)) return;
    const kind = (message as FrameHeader).flags & FLAG_FUA ? "durable" : "cached";
    seen.push(`${kind} ${joinAt === Infinity ? "before" : "after"} JOIN`);
  };
  world.setLink(true);
  const writes = Array.from({ length: 400 }, (_, n) => {
    pair.settle(20);
    return world.request(0, RequestKind.Write, 24 * BLOCKS_PER_MIB + n, 1, true);
  });
  pair.settle(20);
  assert.deepEqual([...new Set(seen)], ["cached before JOIN", "durable after JOIN"]);
  pair.fail(1, true);
  for (const { answered, blocks, value } of writes) {
    assert.deepEqual([answered, world.nodes[1].disk.get(blocks[0]!)], [0, value]);
  }
});
