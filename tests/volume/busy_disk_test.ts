/** Replication continues on disks that are slow, and ends soon if the peer's disk hangs. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { isFrame } from "./harness.ts";
import { consecutive, HARD_DISK, scattered, SSD, TimedPair } from "./timed_disk.ts";

const TIMEOUT = 2000;

function assertIdentical({ pair: { world: { nodes: [alpha, beta] } } }: TimedPair): void {
  for (const [block, value] of alpha.disk.cache) assert.equal(beta.disk.stable.get(block), value);
}

/** Returns a pair in which beta has missed some writes, and is about to reconnect. */
function diverged(count: number, place: (n: number) => [number, number]): TimedPair {
  const timed = new TimedPair();
  timed.pair.world.setLink(false);
  timed.burst(count, place);
  timed.flush();
  timed.forgetEvents();
  timed.pair.world.setLink(true);
  return timed;
}

const SLOW_DISKS = { "both disks": [0, 1], "the Primary's": [0], "the peer's": [1] } as const;

for (const [name, slow] of Object.entries(SLOW_DISKS)) {
  Deno.test(`a checkpoint of a database on hard disks (${name}) ends with a short flush`, () => {
    // Breaks when the unflushed work is unbounded, or only one of the disks bounds it.
    const timed = new TimedPair();
    timed.disks[1].showsWork = "never";
    for (const node of slow) timed.disks[node].speed = HARD_DISK;
    const writing = timed.burst(3000, scattered);
    const flushing = timed.flush();
    assert.ok(flushing <= TIMEOUT, `${flushing} ms`);
    assert.ok(writing + flushing < 1.15 * 20_120, `${writing} ms, so the disks were idle`);
    assert.deepEqual([timed.lostSessions, timed.peerDisk], [[], "UpToDate"]);
    assertIdentical(timed);
  });
}

Deno.test("a fast stream teaches nothing about scattered blocks", () => {
  const timed = new TimedPair();
  for (const disk of timed.disks) disk.speed = HARD_DISK;
  timed.burst(300, consecutive, 8);
  timed.burst(1500, scattered);
  timed.flush();
  assert.ok(Math.max(...timed.disks[1].flushTimes) <= TIMEOUT, `${timed.disks[1].flushTimes}`);
});

Deno.test("rewrites of a few blocks teach nothing about scattered blocks", () => {
  const timed = new TimedPair();
  for (const disk of timed.disks) disk.speed = HARD_DISK;
  timed.burst(5000, (n) => [2 * (n % 8), 1], 8);
  assert.ok(timed.disks[1].flushTimes.length <= 2, "the rewrites counted as work");
  timed.burst(1500, scattered);
  assert.ok(timed.flush() <= TIMEOUT);
});

Deno.test("a client that zeroes a hard disk is slowed down like one that writes", () => {
  // Breaks when a zeroed range counts as less work than its length.
  const timed = new TimedPair();
  timed.disks[1].speed = { ...HARD_DISK, mibPerSecond: 4 };
  timed.kind = RequestKind.Zero;
  timed.burst(160, consecutive, 1);
  assert.ok(timed.flush() <= 2 * TIMEOUT);
  assert.deepEqual([timed.lostSessions, timed.peerDisk], [[], "UpToDate"]);
});

Deno.test("discards teach nothing about scattered blocks", () => {
  // Breaks when a flush that had nothing to write makes the portions larger.
  const timed = new TimedPair();
  for (const disk of timed.disks) disk.speed = HARD_DISK;
  timed.kind = RequestKind.Trim;
  timed.burst(1200, scattered);
  timed.kind = RequestKind.Write;
  timed.burst(2500, scattered);
  timed.flush();
  assert.ok(Math.max(...timed.disks[1].flushTimes) <= TIMEOUT, `${timed.disks[1].flushTimes}`);
});

Deno.test("a hard disk keeps its session after its cache has made it look fast", () => {
  // Breaks when the portions can grow beyond what a hard disk flushes within the longest lag.
  const timed = new TimedPair();
  timed.burst(6000, scattered);
  timed.flush();
  timed.disks[1].speed = HARD_DISK;
  timed.burst(6000, scattered);
  timed.flush();
  assert.deepEqual([timed.lostSessions, timed.peerDisk], [[], "UpToDate"]);
});

Deno.test("fast disks are flushed rarely, and delay no client", () => {
  const [free, timed] = [new TimedPair(), new TimedPair()];
  for (const disk of timed.disks) disk.speed = SSD;
  assert.equal(timed.burst(10_000, scattered), free.burst(10_000, scattered));
  assert.ok(timed.disks[1].flushTimes.length <= 6, `${timed.disks[1].flushTimes}`);
});

for (const [latency, flushesFirst] of [[800, true], [1200, false]] as const) {
  Deno.test(`a disk with a fixed flush latency of ${latency} ms gets large portions`, () => {
    // Breaks when every slow flush makes the portions smaller, although that saves no time.
    const timed = new TimedPair();
    timed.disks[1].speed = { ...SSD, latency };
    timed.burst(1, scattered);
    if (flushesFirst) timed.flush();
    timed.burst(8000, scattered);
    assert.ok(timed.burst(4000, scattered) < 3000, `${timed.disks[1].flushTimes}`);
    assert.deepEqual(timed.lostSessions, []);
  });
}

Deno.test("a disk that has become slow keeps its session, and its flushes become short again", () => {
  // Breaks when the timeout ignores the progress that the peer reports.
  const timed = new TimedPair();
  timed.burst(2000, scattered);
  timed.flush();
  timed.disks[1].speed = HARD_DISK;
  timed.burst(2000, scattered);
  const flush = timed.pair.world.request(0, RequestKind.Flush);
  assert.ok(timed.until(() => flush.answered === 0) > 3 * TIMEOUT);
  assert.ok(flush.moves > 10, "the client's own timeout was not extended");
  timed.burst(2000, scattered);
  assert.ok(timed.flush() <= TIMEOUT);
  assert.deepEqual([timed.lostSessions, timed.peerDisk], [[], "UpToDate"]);
});

for (const worksFor of [0, 700, 5000]) {
  Deno.test(`a disk that hangs after ${worksFor} ms of a flush is left within the timeout`, () => {
    const timed = new TimedPair();
    timed.disks[1].speed = { ...SSD, latency: 10_000 };
    timed.burst(1, scattered);
    timed.disks[1].hangsAt = timed.now + worksFor;
    const flush = timed.pair.world.request(0, RequestKind.Flush);
    const waited = timed.until(() => timed.lostSessions.length > 0) - worksFor;
    assert.ok(waited > 0.7 * TIMEOUT && waited <= 1.1 * TIMEOUT, `${waited} ms`);
    timed.until(() => flush.answered === 0, 3 * TIMEOUT);
  });
}

Deno.test("writes that wait for the flush of a hung peer continue without that peer", () => {
  const timed = new TimedPair();
  timed.disks[1].hangsAt = timed.now;
  assert.ok(timed.burst(2000, scattered) < 4 * TIMEOUT);
  assert.ok(timed.flush() < 4 * TIMEOUT);
});

Deno.test("a request that hangs on a busy device does not block clients for ever", () => {
  const timed = new TimedPair();
  timed.burst(1, scattered);
  Object.assign(timed.disks[1], { hangsAt: timed.now, showsWork: "always" });
  const waited = timed.flush();
  assert.ok(waited > 30_000 && waited < 30_000 + TIMEOUT, `${waited} ms`);
  assert.match(timed.lostSessions[0]!, /although the disk is busy/);
});

Deno.test("a peer is not blamed for a flush that takes equally long on the Primary", () => {
  const timed = new TimedPair();
  timed.burst(1, scattered);
  timed.disks[0].speed = { ...SSD, latency: 40_000 };
  timed.disks[1].speed = { ...SSD, latency: 45_000 };
  timed.flush();
  assert.deepEqual(timed.lostSessions, []);
});

Deno.test("a queue of frames that advances slowly is no timeout", () => {
  const timed = new TimedPair();
  const { world } = timed.pair;
  let nextAt = 0;
  world.filter = (_to, message) => !isFrame(message, FrameKind.Write) || world.now >= nextAt;
  world.onDeliver = (_to, message) => {
    if (isFrame(message, FrameKind.Write)) nextAt = world.now + 500;
  };
  assert.ok(timed.burst(20, scattered) > 4 * TIMEOUT);
  assert.deepEqual(timed.lostSessions, []);
});

for (const showsWork of ["truly", "never"]) {
  Deno.test(`a resync of scattered blocks gains on a faster client (progress: ${showsWork})`, () => {
    const timed = diverged(2600, scattered);
    Object.assign(timed.disks[1], { speed: HARD_DISK, showsWork });
    const client = timed.client(8, (n) => scattered(n + 2600));
    const took = timed.until(() => timed.peerDisk === "UpToDate", 60_000, client.step);
    assert.deepEqual(timed.lostSessions, []);
    assert.ok(client.done > 50 * took / 1000, `${client.done} writes in ${took} ms`);
    timed.flush();
  });
}

Deno.test("a resync that saturates the bandwidth of a disk leaves its requests to clients", () => {
  // Breaks when the flushes of the resync keep the volume from learning that requests are cheap.
  const timed = diverged(160, consecutive);
  timed.disks[1].speed = { requestsPerSecond: 3000, mibPerSecond: 10, latency: 0 };
  const client = timed.client(8, (n) => scattered(n));
  const took = timed.until(() => timed.peerDisk === "UpToDate", 120_000, client.step);
  assert.ok(client.done > 400 * took / 1000, `${client.done} writes in ${took} ms`);
  assert.deepEqual(timed.lostSessions, []);
});

for (const event of ["a lost session", "a demotion", "a forced demotion", "a failed disk"]) {
  Deno.test(`each write that waits for the disks is answered after ${event}`, () => {
    const timed = new TimedPair({ onIoError: "detach" });
    const { world } = timed.pair;
    const [alpha, beta] = world.nodes;
    for (const disk of timed.disks) disk.speed = HARD_DISK;
    const writes = Array.from({ length: 500 }, (_, n) => timed.write(...scattered(n)));
    timed.pair.settle(100);
    assert.ok(writes.filter(({ answered }) => answered === null).length > 200);
    if (event === "a lost session") world.setLink(false);
    else if (event === "a failed disk") alpha.volume!.writebackFailed(5);
    else alpha.volume!.handleCommand({ type: "demote", forced: event === "a forced demotion" });
    timed.until(() => writes.every(({ answered }) => answered !== null), 10_000);
    if (event !== "a forced demotion") assert.ok(writes.every(({ answered }) => answered === 0));
    world.setLink(true);
    timed.pair.settle(10_000);
    for (const { answered, blocks, value } of writes) {
      if (answered === 0) assert.equal(beta.disk.get(blocks[0]!), value);
    }
  });
}
