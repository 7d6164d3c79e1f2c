/** Tests how replicas recover after the agent has found that another program used a disk. */

import assert from "node:assert/strict";
import { SUPERBLOCK_OFFSETS } from "../../src/volume/disk/layout.ts";
import { encodeSuperblock } from "../../src/volume/disk/superblock.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import type { WorldOptions } from "./harness.ts";
import { Pair } from "./pair.ts";

const [Write, Flush, Read] = [RequestKind.Write, RequestKind.Flush, RequestKind.Read];
/** A block that the cluster has written, and one in an extent that no activity log lists. */
const [USED, UNUSED] = [40, 3000];
const FOREIGN = 7777;

/** Alpha is Primary and both replicas hold one acknowledged write. */
function written(options: WorldOptions = {}): { pair: Pair; value: number } {
  const pair = Pair.settled({ extents: 4, ...options });
  const { value } = pair.world.request(0, Write, USED, 1, true);
  pair.settle(100);
  return { pair, value };
}

/** Stops a node's agent, overwrites blocks of its disk, and starts the agent, which notices. */
function change(pair: Pair, index: number, blocks = [USED, UNUSED]): void {
  const node = pair.world.nodes[index]!;
  if (node.volume !== null) pair.fail(index, false);
  for (const block of blocks) node.disk.write(block, FOREIGN + index, true);
  node.changed = "it was mounted";
  pair.restart(index);
}

function accept(pair: Pair, index: number): string | null {
  const node = pair.world.nodes[index]!;
  const id = node.asks.length + 1;
  node.volume!.handleCommand({ type: "operate", id, what: "accept" });
  pair.settle(50);
  const answer = node.asks.find((ask) => ask.type === "operated" && ask.id === id);
  assert.ok(answer?.type === "operated");
  return answer.error;
}

function mayTake(pair: Pair): boolean[] {
  pair.settle(50);
  return pair.world.nodes.map((node) => pair.cluster.mayTake(node));
}

/** Both replicas end up in the in-sync set, with these values in the two blocks. */
function assertConverges(pair: Pair, used: number, unused: number): void {
  pair.settle(6000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  for (const { report, disk } of pair.world.nodes) {
    assert.deepEqual([report!.disk, report!.changed], ["UpToDate", undefined]);
    assert.deepEqual([disk.get(USED), disk.get(UNUSED)], [used, unused]);
  }
}

/** Holds back the comparison of blocks. */
function stallResync(pair: Pair, stalls: boolean): void {
  pair.world.filter = (_, frame) => !stalls || !("kind" in frame) || frame.kind !== FrameKind.Sums;
}

Deno.test("a Secondary's changed disk cannot take over until all blocks have been compared", () => {
  // Breaks when a disk that fstab mounted returns as UpToDate, and the next move serves it.
  const { pair, value } = written();
  const [, beta] = pair.world.nodes;
  pair.world.setLink(false);
  change(pair, 1);
  assert.deepEqual(mayTake(pair), [false, false]);
  assert.deepEqual([beta.report!.disk, beta.report!.changed], ["Inconsistent", "it was mounted"]);
  const { text } = beta.notes.find(({ rule }) => rule === "disk-changed")!;
  assert.match(text, /it was mounted.*"bascule health"/);

  pair.fail(1, true);
  pair.restart(1, true);
  assert.deepEqual(mayTake(pair), [false, false], "the mark survives a power loss");
  pair.world.setLink(true);
  assertConverges(pair, value, 0);
});

Deno.test("a changed member leaves the in-sync set, so that no FLUSH waits for the comparison", () => {
  const { pair, value } = written();
  stallResync(pair, true);
  change(pair, 1);
  pair.settle(1500);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
  assert.match(accept(pair, 1)!, /partly resynchronized/);
  stallResync(pair, false);
  const flush = pair.world.request(0, Flush);
  assertConverges(pair, value, 0);
  assert.equal(flush.answered, 0);
});

Deno.test("the former Primary's changed disk gives way to the unchanged replica", () => {
  const { pair, value } = written();
  change(pair, 0);
  assert.deepEqual(mayTake(pair), [false, true]);
  assert.equal(accept(pair, 0), null);
  assert.deepEqual(mayTake(pair), [false, true], "also if an operator accepts it by mistake");
  pair.take(1);
  assertConverges(pair, value, 0);
});

Deno.test("the only up-to-date replica waits for an operator, and keeps its writes", () => {
  const { pair } = written();
  const [alpha] = pair.world.nodes;
  pair.world.setLink(false);
  const alone = pair.world.request(0, Write, USED, 1, true);
  pair.settle(3000);
  assert.equal(alone.answered, 0);
  change(pair, 0, [UNUSED]);
  pair.world.setLink(true);
  assert.deepEqual(mayTake(pair), [false, false]);
  assert.equal(alpha.report!.sole, null, "it does not start under its sole mark either");
  assert.match(accept(pair, 1)!, /nothing to accept/);
  assert.equal(accept(pair, 0), null);
  pair.take(0);
  assertConverges(pair, alone.value, FOREIGN);
});

Deno.test("if both disks were changed, the accepted one becomes the source", () => {
  const { pair, value } = written();
  change(pair, 0, [UNUSED, USED]);
  change(pair, 1, [UNUSED]);
  assert.deepEqual(mayTake(pair), [false, false]);
  assert.equal(accept(pair, 1), null);
  assert.deepEqual(mayTake(pair), [false, true]);
  pair.take(1);
  assertConverges(pair, value, FOREIGN + 1);
});

Deno.test("a changed disk refuses a take and a promotion that were decided on older reports", () => {
  const { pair } = written();
  const [, beta] = pair.world.nodes;
  pair.fail(0, false);
  change(pair, 1);
  const { epoch, version, generation, upToDate } = pair.cluster.register;
  const next = { epoch: epoch + 1, version: version + 1 };
  beta.volume!.handleCommand({ type: "mint", generation: "ee", epoch: next.epoch });
  beta.volume!.handleCommand({
    type: "promote",
    ...next,
    lineage: "line",
    record: { generation, upToDate },
  });
  pair.world.run(50);
  assert.deepEqual(beta.asks.at(-2), { type: "minted", generation: "ee", unfit: true });
  assert.equal(beta.asks.at(-1)!.type, "promoteFailed");
});

Deno.test("a changed disk with data of its own is still a split brain, and is not overwritten", () => {
  const { pair } = written();
  const [alpha, beta] = pair.world.nodes;
  pair.world.setLink(false);
  const apart = pair.world.request(0, Write, USED, 1, true);
  pair.settle(3000, [0]);
  const { current } = pair.superblock(1).generations;
  Object.assign(pair.cluster.register, { upToDate: [beta.replicaId], generation: current });
  pair.cluster.register.version++;
  pair.take(1);
  change(pair, 0, [UNUSED]);
  pair.world.setLink(true);
  pair.settle(6000);
  assert.notEqual(beta.report!.split, undefined);
  assert.equal(alpha.disk.get(USED), apart.value);
});

Deno.test("a Primary without a disk does not serve from a changed one", () => {
  const { pair } = written({ onIoError: "detach" });
  const [alpha, beta] = pair.world.nodes;
  alpha.disk.writeError = 5;
  pair.world.request(0, Write, 41);
  pair.settle(1000);
  assert.deepEqual(pair.cluster.register.upToDate, [beta.replicaId]);
  change(pair, 1);
  const read = pair.world.request(0, Read, USED);
  pair.settle(3000);
  assert.notEqual(read.answered, 0);
  assert.equal(alpha.report!.throughPeer, false);
});

Deno.test("a changed disk is still compared after an older program has dropped the mark", () => {
  const { pair, value } = written();
  const [, beta] = pair.world.nodes;
  pair.world.setLink(false);
  change(pair, 1);
  pair.settle(50);
  pair.fail(1, false);
  const rewritten = encodeSuperblock({ ...pair.superblock(1), changed: undefined }, 1000);
  for (const offset of SUPERBLOCK_OFFSETS) beta.disk.writeMetadata(rewritten, offset);
  pair.restart(1);
  assert.deepEqual(mayTake(pair), [false, false]);
  pair.world.setLink(true);
  assertConverges(pair, value, 0);
});

Deno.test("a change before the first epoch needs no operator, and reaches the other replica", () => {
  const pair = new Pair({ extents: 4 });
  pair.world.start(1);
  change(pair, 0, [UNUSED]);
  pair.settle(20);
  pair.take(0);
  assertConverges(pair, 0, FOREIGN);
});

Deno.test("a volume with one replica keeps starting after its disk was changed", () => {
  const { pair } = written();
  const [alpha] = pair.world.nodes;
  pair.fail(0, false);
  alpha.changed = "it was mounted";
  pair.world.start(0, false, true);
  pair.world.run(50);
  assert.deepEqual([alpha.report!.disk, alpha.report!.changed], ["UpToDate", undefined]);
  assert.equal(pair.dirtyOnDisk(0), pair.world.layout.blocks, "a later peer is compared in full");
});
