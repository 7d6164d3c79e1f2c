/** Damaged blocks that coincide with a second fault. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { isFrame, type Request, type WorldOptions } from "./harness.ts";
import { Pair } from "./pair.ts";

const [Read, Write] = [RequestKind.Read, RequestKind.Write];
const BLOCK = 17;

function scrub(pair: Pair): void {
  pair.world.nodes[0].volume!.handleCommand({ type: "operate", id: 1, what: "verify" });
  pair.settle(1000);
}

/** The block has rotted on alpha, and a scrub has found that. */
function disputed(options: WorldOptions = {}): Pair {
  const pair = Pair.settled({ extents: 1, ...options });
  pair.world.request(0, Write, BLOCK);
  pair.settle(20);
  pair.world.nodes[0].disk.write(BLOCK, 4711, true);
  scrub(pair);
  assert.deepEqual(pair.superblock(1).annex!.damage.disputed, [BLOCK, 1]);
  return pair;
}

/** Beta has missed a write to the block, which alpha cannot read. */
function voidOnBeta(options: WorldOptions = {}): Pair {
  const pair = Pair.settled({ extents: 1, ...options });
  pair.world.setLink(false);
  pair.world.request(0, Write, BLOCK);
  pair.settle(5000);
  pair.world.nodes[0].disk.badBlocks.add(BLOCK);
  pair.world.setLink(true);
  pair.settle(15_000);
  assert.deepEqual(pair.world.nodes[1].report!.integrity!.lost, [BLOCK]);
  return pair;
}

function detachAlpha(pair: Pair): void {
  pair.world.nodes[0].volume!.writebackFailed(5);
  pair.settle(500);
  assert.ok(pair.world.nodes[0].report!.throughPeer);
}

Deno.test("a partial write of a diskless Primary to a disputed block reaches its disk later", () => {
  // Breaks when the dispute remains, so that the resync skips an acknowledged write.
  const pair = disputed({ onIoError: "detach" });
  detachAlpha(pair);
  const write = pair.world.request(0, Write, BLOCK, 0.5);
  pair.settle(100);
  assert.equal(write.answered, 0);
  pair.fail(0, false);
  pair.settle(10_000, [1]);
  pair.take(1);
  pair.restart(0);
  pair.settle(8000);
  assert.equal(pair.world.nodes[0].disk.get(BLOCK), write.value);
});

Deno.test("a diskless Primary refuses a partial write to a block that is void on its peer", () => {
  // Breaks when a write is acknowledged that no replica will ever return.
  const pair = voidOnBeta({ onIoError: "detach" });
  detachAlpha(pair);
  const write = pair.world.request(0, Write, BLOCK, 0.5);
  pair.settle(100);
  assert.equal(write.answered, 5);
});

Deno.test("a void copy stays void if the disk drops its repair", () => {
  // Breaks when the entry is removed, so that a failover would return the outdated content.
  const pair = voidOnBeta();
  const [alpha, beta] = pair.world.nodes;
  alpha.disk.badBlocks.clear();
  beta.disk.write = () => {};
  scrub(pair);
  assert.equal(pair.superblock(1).annex!.damage.lost[0], BLOCK);
  assert.equal(beta.report!.disk, "Diskless");
});

Deno.test("a resync does not void the only readable copy of a disputed block", () => {
  // Breaks when an unreadable block counts as a missed write although it is disputed.
  const pair = disputed();
  pair.world.nodes[0].disk.badBlocks.add(BLOCK);
  pair.fail(0, false);
  pair.restart(0);
  pair.settle(10_000);
  pair.take(0);
  pair.settle(15_000);
  const { lost, disputed: runs } = pair.superblock(1).annex!.damage;
  assert.deepEqual([lost, runs], [[], [BLOCK, 1]]);
  assert.equal(pair.dirtyOnDisk(0), 0);
});

Deno.test("a read error during a forced demotion does not fail the disk", () => {
  // Breaks when one slow bad sector costs the whole replica and its snapshots.
  const pair = Pair.settled({ extents: 1 });
  const [alpha] = pair.world.nodes;
  alpha.disk.badBlocks.add(BLOCK);
  pair.world.request(0, Read, BLOCK);
  alpha.volume!.handleCommand({ type: "demote", forced: true });
  pair.settle(100);
  assert.deepEqual([alpha.report!.role, alpha.report!.failure], ["Secondary", undefined]);
});

Deno.test("a lost block that becomes readable and differs is only disputed", () => {
  // Breaks when the order to zero the lost blocks destroys two readable versions.
  const pair = disputed();
  for (const { disk } of pair.world.nodes) disk.badBlocks.add(BLOCK);
  scrub(pair);
  const [alpha] = pair.world.nodes;
  assert.deepEqual(alpha.report!.integrity!.lost, [BLOCK]);
  for (const { disk } of pair.world.nodes) disk.badBlocks.clear();
  alpha.volume!.handleCommand({ type: "operate", id: 2, what: "repair", zero: true });
  pair.settle(1000);
  assert.equal(alpha.disk.get(BLOCK), 4711);
  assert.deepEqual(alpha.report!.integrity!.lost, []);
});

Deno.test("a partial write to a bad sector that awaits its resync does not fail the disk", () => {
  // Breaks when the write is repeated although the block could not be restored on the target.
  const pair = Pair.settled({ extents: 1 });
  const { world, world: { nodes: [, beta] } } = pair;
  world.setLink(false);
  world.request(0, Write, 0, 64);
  pair.settle(5000);
  beta.disk.badBlocks.add(40);
  const writes: Request[] = [];
  world.onDeliver = (_, message) => {
    if (!isFrame(message, FrameKind.Sums) || writes.length > 0) return;
    writes.push(world.request(0, Write, 40, 0.5));
  };
  world.setLink(true);
  pair.settle(8000);
  assert.equal(writes[0]!.answered, 0);
  assert.deepEqual([beta.report!.disk, beta.disk.get(40)], ["UpToDate", writes[0]!.value]);
});

Deno.test("a write to a void block is durable on the target of a resync", () => {
  // Breaks when a power failure restores the outdated content after the entry has been removed.
  const pair = voidOnBeta({ volatileCache: true });
  const { world, world: { nodes: [alpha, beta] } } = pair;
  world.setLink(false);
  world.request(0, Write, 500);
  pair.settle(5000);
  world.diskMay = (node, what) => node === 0 || what !== "disk flush";
  world.setLink(true);
  pair.settle(1500);
  const write = world.request(0, Write, BLOCK);
  pair.settle(100);
  assert.equal(alpha.report!.peers[0]!.disk, "Inconsistent");
  assert.equal(beta.disk.stable.get(BLOCK), write.value);
});
