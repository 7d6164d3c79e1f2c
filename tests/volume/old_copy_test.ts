/**
 * Tests a node that is restored from a VM snapshot, so that nothing on it reveals that its disk is
 * an old copy.
 */

import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import type { FakeDisk } from "./fake_disk.ts";
import { isFrame } from "./harness.ts";
import { Pair } from "./pair.ts";

/** Saves the state of a disk, and returns a function that restores it. */
function snapshot(disk: FakeDisk): () => void {
  const [cache, stable] = [new Map(disk.cache), new Map(disk.stable)];
  const metadata = disk.metadata.slice();
  return () => {
    for (const [now, then] of [[disk.cache, cache], [disk.stable, stable]] as const) {
      now.clear();
      for (const [block, value] of then) now.set(block, value);
    }
    disk.metadata.set(metadata);
  };
}

/** Writes one block every 31 s, so that each write advances the mark. */
function writeOn(pair: Pair, index: number, first: number, blocks: number): void {
  for (let i = 0; i < blocks; i++) {
    assert.equal(pair.world.request(index, RequestKind.Write, first + i).answered, null);
    pair.settle(31_000);
  }
}

Deno.test("a replica that was restored from an old copy receives all blocks that it lacks", () => {
  const pair = Pair.settled();
  const [alpha, beta] = pair.world.nodes;
  writeOn(pair, 0, 100, 2);
  const restore = snapshot(beta.disk);
  writeOn(pair, 0, 200, 4);
  pair.fail(1, false);
  writeOn(pair, 0, 300, 1);
  restore();
  pair.restart(1);
  pair.settle(6000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
  for (const [block, value] of alpha.disk.cache) assert.equal(beta.disk.get(block), value);
});

Deno.test("a member that was restored from an old copy leaves the in-sync set before its resync", () => {
  const pair = Pair.settled();
  const [alpha, beta] = pair.world.nodes;
  writeOn(pair, 0, 100, 2);
  const restore = snapshot(beta.disk);
  writeOn(pair, 0, 200, 4);
  pair.fail(1, false);
  restore();
  pair.restart(1);
  // Nothing was written while beta was down, so its generation still claims that it is up to date.
  const members = pair.cluster.register.upToDate;
  assert.equal(members.length, 2);
  for (let step = 0; step < 600; step++) {
    pair.settle(10);
    const holdsAll = [...alpha.disk.cache].every(([block, value]) =>
      beta.disk.get(block) === value
    );
    const isMember = pair.cluster.register.upToDate.includes(beta.replicaId);
    assert.ok(holdsAll || !isMember || step < 50, "an outdated replica is a member");
  }
  assert.equal(pair.cluster.register.upToDate.length, 2);
  for (const [block, value] of alpha.disk.cache) assert.equal(beta.disk.get(block), value);
});

Deno.test("a member that was restored to an older generation does not delay a FLUSH during its full resync", () => {
  const pair = Pair.settled();
  const { world } = pair;
  const [alpha, beta] = world.nodes;
  const restore = snapshot(beta.disk);
  world.setLink(false);
  world.request(0, RequestKind.Write, 100);
  pair.settle(6000);
  world.setLink(true);
  pair.settle(6000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  pair.fail(1, false);
  restore();
  world.filter = (_to, message) => !isFrame(message, FrameKind.Resync);
  pair.restart(1);
  pair.settle(1500);
  const flush = world.request(0, RequestKind.Flush, 0);
  pair.settle(50);
  assert.equal(flush.answered, 0);
  assert.deepEqual(pair.cluster.register.upToDate, [alpha.replicaId]);
  assert.equal(beta.report!.disk, "Inconsistent");
  world.filter = () => true;
  pair.settle(30_000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  assert.equal(beta.disk.get(100), alpha.disk.get(100));
});

Deno.test("a former Primary that was restored from an old copy is fully resynchronized by a first-time Primary", () => {
  const pair = Pair.settled();
  const [alpha, beta] = pair.world.nodes;
  writeOn(pair, 0, 100, 2);
  const restore = snapshot(alpha.disk);
  // Write outside the extents in the old copy's activity log.
  writeOn(pair, 0, 9000, 4);
  pair.fail(0, false);
  restore();
  pair.take(1);
  pair.restart(0);
  pair.settle(6000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  for (const [block, value] of beta.disk.cache) assert.equal(alpha.disk.get(block), value);
});

Deno.test("a Primary that was restored from an old copy does not overwrite its peer's newer data", () => {
  const pair = Pair.settled();
  const [alpha, beta] = pair.world.nodes;
  writeOn(pair, 0, 100, 2);
  const restore = snapshot(alpha.disk);
  writeOn(pair, 0, 200, 4);
  const kept = beta.disk.get(200);
  pair.fail(0, false);
  pair.fail(1, false);
  restore();
  pair.restart(0);
  pair.restart(1);
  pair.settle(50);
  pair.take(0);
  pair.settle(6000);
  assert.equal(alpha.disk.get(200), 0);
  assert.equal(beta.disk.get(200), kept, "beta's data must be kept until it is discarded");
  for (const { report, name } of [alpha, beta]) {
    assert.equal(report!.peers[0]!.connection, "StandAlone", name);
    assert.match(report!.split!.reason, /old copy/);
  }
  beta.volume!.handleCommand({ type: "operate", id: 1, what: "discard" });
  pair.settle(15_000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  assert.equal(beta.disk.get(200), 0);
});

Deno.test("repeated failovers never make a replica look like an old copy", () => {
  const pair = Pair.settled();
  for (let turn = 0; turn < 6; turn++) {
    const index = turn % 2;
    writeOn(pair, index, 100 * turn, turn);
    pair.fail(index, false);
    pair.settle(50);
    pair.take(1 - index);
    pair.restart(index);
    pair.settle(4000);
    assert.equal(pair.cluster.register.upToDate.length, 2, `turn ${turn}`);
  }
  const notes = pair.world.nodes.flatMap((node) => node.notes.map(({ text }) => text));
  assert.ok(notes.some((text) => text.includes("starting a resync")));
  assert.ok(!notes.some((text) => text.includes("old copy")));
});

Deno.test("the peer receives no new mark while the Primary's hung disk cannot store it", () => {
  const pair = Pair.settled();
  const marks = () => [0, 1].map((index) => pair.superblock(index).mark);
  writeOn(pair, 0, 100, 2);
  // Both writes finish before the disk hangs, but the mark for the second one is not due yet.
  for (const block of [100, 101]) {
    pair.world.request(0, RequestKind.Write, block);
    pair.settle(100);
  }
  const before = marks();
  assert.ok(before[0]! > 0);
  pair.world.diskMay = (node) => node !== 0;
  pair.settle(70_000);
  assert.deepEqual(marks(), before);
  pair.world.diskMay = () => true;
  pair.settle(100);
  assert.deepEqual(marks(), before.map((mark) => mark! + 1));
});
