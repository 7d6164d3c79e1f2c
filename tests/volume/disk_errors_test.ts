/** Tests how two replicas handle disks that fail, fill up or have unreadable blocks. */
import assert from "node:assert/strict";
import { diskErrorText } from "../../src/volume/disk/disk_error.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { FrameHeader } from "../../src/wire/replication.ts";
import { isFrame } from "./harness.ts";
import { Pair } from "./pair.ts";

const Read = RequestKind.Read;
const Write = RequestKind.Write;
const Flush = RequestKind.Flush;
const EIO = 5;
const ENOSPC = 28;

function failing(
  options: { onIoError?: "detach" | "hand-over"; volatileCache?: boolean } = {},
): Pair {
  const pair = Pair.settled({ onIoError: "detach", ...options });
  const { disk } = pair.world.nodes[0];
  disk.writeError = EIO;
  disk.metaError = EIO;
  return pair;
}

Deno.test("both known and unknown disk errors are described with their errno", () => {
  assert.match(diskErrorText(22), /^the disk rejected the request\. .* \(errno 22\)$/);
  assert.match(diskErrorText(1), /read-only/);
  assert.match(diskErrorText(999), /^unexpected disk error\. .* \(errno 999\)$/);
});

Deno.test("a Primary whose disk fails leaves the in-sync set, and then serves from its peer", () => {
  const pair = failing();
  const [alpha, beta] = pair.world.nodes;
  const before = pair.world.request(0, Write, 7);
  pair.world.run(50);
  assert.equal(before.answered, null, "the write must wait while alpha is a member");
  pair.settle(200);
  assert.deepEqual(pair.cluster.register.upToDate, ["bbbbbbbb"]);
  assert.equal(before.answered, 0);
  assert.equal(alpha.report!.disk, "Diskless");
  assert.equal(alpha.report!.role, "Primary");
  assert.equal(alpha.report!.throughPeer, true);
  assert.equal(alpha.report!.frozen, false);
  assert.equal(beta.report!.peers[0]!.disk, "Diskless", "beta reports it too");

  alpha.disk.readError = EIO;
  const more = [8, 5000, 7].map((block) => pair.world.request(0, Write, block, 2));
  const flush = pair.world.request(0, Flush);
  pair.settle(100);
  assert.ok([...more, flush].every((one) => one.answered === 0));
  const read = pair.world.request(0, Read, 7, 3);
  pair.settle(100);
  assert.equal(read.answered, 0);
  assert.deepEqual(pair.world.dataOf(read), [more[2]!.value, more[2]!.value, more[0]!.value]);
  assert.equal(beta.disk.get(5001), more[1]!.value);
  assert.equal(pair.dirtyOnDisk(1), pair.world.layout.blocks, "all blocks must be dirty on beta");
});

Deno.test("writes lost in a Secondary's failed flush are resynchronized when its disk works again", () => {
  const pair = Pair.settled({ volatileCache: true });
  const [alpha, { disk }] = pair.world.nodes;
  const write = pair.world.request(0, Write, 8);
  pair.settle(100);
  assert.equal(write.answered, 0);
  disk.writeError = EIO;
  const flush = pair.world.request(0, Flush);
  pair.settle(4000);
  assert.equal(flush.answered, 0);
  // After reporting a writeback error once, the kernel drops the data.
  for (const block of disk.cache.keys()) disk.cache.set(block, disk.stable.get(block) ?? 0);
  disk.writeError = 0;
  pair.fail(1, false);
  pair.restart(1);
  pair.settle(5000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  assert.equal(disk.get(8), alpha.disk.get(8));
});

Deno.test("a failed metadata write makes the replica unclean only if the metadata is on the data disk", () => {
  // Breaks when an intact replica counts as having lost its cache, so that one which really has
  // lost it may be preferred.
  for (const internalMetadata of [false, true]) {
    const options = { onIoError: "hand-over", volatileCache: true, internalMetadata } as const;
    const pair = Pair.settled(options);
    const [alpha] = pair.world.nodes;
    alpha.disk.metaError = EIO;
    pair.world.request(0, Write, 5000);
    pair.settle(200);
    assert.equal(alpha.report!.disk, "Diskless");
    alpha.disk.metaError = 0;
    pair.world.crash(0, false);
    pair.restart(0);
    pair.world.run(50);
    assert.equal(alpha.report!.unclean, internalMetadata);
  }
});

Deno.test("a diskless Primary is demoted cleanly, and its repaired disk is resynchronized", () => {
  const pair = failing();
  const [alpha, beta] = pair.world.nodes;
  const write = pair.world.request(0, Write, 7, 3);
  pair.settle(300);
  assert.equal(write.answered, 0);
  alpha.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(100);
  assert.equal(pair.cluster.demoted[0], true, "the demotion was not clean");
  pair.cluster.release(alpha);
  pair.settle(50);
  pair.take(1);
  // Alpha's disk works again, but lacks the writes that only beta received.
  pair.world.crash(0, false);
  Object.assign(alpha.disk, { writeError: 0, metaError: 0 });
  pair.restart(0);
  pair.settle(20_000);
  assert.deepEqual([...pair.cluster.register.upToDate].sort(), ["aaaaaaaa", "bbbbbbbb"]);
  assert.equal(alpha.disk.get(8), write.value);
  assert.equal(beta.report!.peers[0]!.outOfSyncBytes, 0);
});

Deno.test("a diskless Primary holds requests while its link is down, and completes them afterwards", () => {
  const pair = failing();
  pair.world.request(0, Write, 7);
  pair.settle(300);
  pair.world.setLink(false);
  const write = pair.world.request(0, Write, 9);
  const read = pair.world.request(0, Read, 7);
  pair.settle(1000);
  assert.equal(write.answered, null);
  assert.equal(read.answered, null);
  pair.world.setLink(true);
  pair.settle(3000);
  assert.equal(write.answered, 0);
  assert.equal(read.answered, 0);
  assert.equal(pair.world.nodes[1].disk.get(9), write.value);
  assert.equal(pair.dirtyOnDisk(1), pair.world.layout.blocks);
  assert.deepEqual(pair.cluster.register.upToDate, ["bbbbbbbb"]);
});

Deno.test("a write is not acknowledged if the peer loses it in a power failure during the detach", () => {
  // Breaks when a diskless Primary relies on an acknowledgement from before its peer became the
  // only member.
  const pair = failing({ volatileCache: true });
  const write = pair.world.request(0, Write, 7);
  pair.world.run(50);
  assert.equal(pair.world.nodes[1].disk.get(7), write.value, "the peer has it in its cache");
  assert.ok(pair.cluster.proposals.length > 0, "alpha asks to leave the set");
  pair.fail(1, true);
  // The removal of alpha is chosen although beta is already down.
  pair.settle(100, [0]);
  assert.deepEqual(pair.cluster.register.upToDate, ["bbbbbbbb"]);
  assert.equal(write.answered, null);
  pair.restart(1, true);
  pair.settle(3000, [0, 1]);
  assert.equal(pair.world.nodes[1].disk.get(7), 0);
  assert.equal(write.answered, null, "no replica has the write");
});

Deno.test("if the Primary crashes during the detach, its peer takes over with all acknowledged writes", () => {
  const pair = Pair.settled({ onIoError: "detach" });
  const acknowledged = [3, 5000].map((block) => pair.world.request(0, Write, block));
  pair.settle(100);
  assert.ok(acknowledged.every((one) => one.answered === 0));
  Object.assign(pair.world.nodes[0].disk, { writeError: EIO, metaError: EIO });
  const write = pair.world.request(0, Write, 7);
  pair.world.run(5);
  pair.world.crash(0, false);
  Object.assign(pair.world.nodes[0].disk, { writeError: 0, metaError: 0 });
  assert.equal(write.answered, null);
  pair.settle(100);
  pair.take(1);
  pair.restart(0);
  pair.settle(20_000);
  assert.deepEqual([...pair.cluster.register.upToDate].sort(), ["aaaaaaaa", "bbbbbbbb"]);
  for (const one of acknowledged) {
    for (const block of one.blocks) assert.equal(pair.world.nodes[1].disk.get(block), one.value);
  }
  for (let block = 0; block < 16; block++) {
    const [a, b] = pair.world.nodes.map(({ disk }) => disk.get(block));
    assert.equal(a, b, `block ${block}`);
  }
});

Deno.test("after a disk failure, nothing is acknowledged if on_io_error is hand-over or the peer is out of sync", () => {
  for (const behind of [false, true]) {
    const pair = Pair.settled({ onIoError: behind ? "detach" : "hand-over" });
    if (behind) {
      pair.world.setLink(false);
      pair.world.request(0, Write, 3);
      pair.settle(3000);
    }
    pair.world.nodes[0].disk.writeError = EIO;
    const write = pair.world.request(0, Write, 5);
    pair.settle(2000);
    assert.equal(write.answered, null);
    assert.equal(pair.world.nodes[0].report!.disk, "Diskless");
    assert.equal(pair.world.nodes[0].report!.throughPeer, false);
    assert.match(pair.world.nodes[0].notes.map(({ rule }) => rule).join(" "), /hand-over/);
  }
});

Deno.test("under protocol A, a FLUSH is not acknowledged if only the failed disk has an earlier write", () => {
  const pair = Pair.settled({ protocol: "A", onIoError: "detach" });
  const [alpha, beta] = pair.world.nodes;
  const filter = pair.world.filter;
  // The link stops delivering frames, and neither side has noticed yet.
  pair.world.filter = () => false;
  const early = pair.world.request(0, Write, 7);
  pair.settle(50);
  assert.equal(early.answered, 0, "protocol A answers before the peer has it");
  alpha.disk.writeError = EIO;
  pair.world.request(0, Write, 9);
  pair.settle(50);
  const flush = pair.world.request(0, Flush);
  pair.world.setLink(false);
  pair.settle(50);
  pair.world.filter = filter;
  pair.world.setLink(true);
  pair.settle(5000);
  assert.notEqual(beta.disk.get(7), early.value, "the test requires that beta missed the write");
  assert.equal(flush.answered, null, "a FLUSH that covers a lost write was answered");
  assert.equal(alpha.report!.throughPeer, false, "the group must fail over");
  assert.match(
    alpha.notes.map(({ text }) => text).join("\n"),
    /beta is missing 1 of the blocks that were acknowledged/,
  );
});

Deno.test("a diskless Primary stops serving and acknowledges no FLUSH after its peer has lost its cache", () => {
  const pair = failing({ volatileCache: true });
  const [alpha] = pair.world.nodes;
  const first = pair.world.request(0, Write, 7);
  pair.settle(300);
  assert.equal(first.answered, 0, "alpha serves from beta's disk");
  pair.fail(1, true);
  const flush = pair.world.request(0, Flush);
  pair.settle(100);
  pair.restart(1, true);
  pair.settle(5000);
  assert.equal(flush.answered, null, "a FLUSH that covers a lost write was answered");
  assert.equal(alpha.report!.throughPeer, false, "the group must fail over");
});

Deno.test("an unreadable block is fetched from the peer and rewritten locally", () => {
  for (const onIoError of ["detach", "hand-over"] as const) {
    const pair = Pair.settled({ onIoError });
    const [alpha] = pair.world.nodes;
    const write = pair.world.request(0, Write, 40, 300);
    pair.settle(100);
    alpha.disk.write(50, 12345, true);
    alpha.disk.readError = EIO;
    const written: number[] = [];
    const read = pair.world.request(0, Read, 40, 300);
    pair.world.onDeliver = (to, message) => {
      if (to === 1 && isFrame(message, FrameKind.Read)) {
        written.push((message as FrameHeader).length);
      }
    };
    pair.settle(200);
    assert.equal(read.answered, 0);
    assert.deepEqual(pair.world.dataOf(read), new Array(300).fill(write.value));
    assert.deepEqual(written.slice(0, 2), [1 << 20, 300 * 4096 - (1 << 20)]);
    alpha.disk.readError = 0;
    assert.equal(alpha.disk.get(50), write.value, "it was not written back");
    assert.equal(alpha.report!.disk, "UpToDate");
    const again = pair.world.request(0, Read, 50);
    pair.settle(50);
    assert.deepEqual(pair.world.dataOf(again), [write.value]);
  }
});

Deno.test("reading a part of a bad block repairs the whole block", () => {
  // Breaks when only the part is rewritten, which makes the disk read the rest of the bad block.
  const pair = Pair.settled({ onIoError: "detach" });
  const [alpha] = pair.world.nodes;
  const write = pair.world.request(0, Write, 40);
  pair.settle(100);
  alpha.disk.badBlocks.add(40);
  const eighth = pair.world.request(0, Read, 40 + 1 / 8, 1 / 8);
  pair.settle(200);
  assert.deepEqual(pair.world.dataOf(eighth), [write.value]);
  assert.equal(alpha.report!.disk, "UpToDate");
  assert.equal(alpha.disk.badBlocks.size, 0);
});

Deno.test("a read that fails on both replicas returns EIO and does not affect other requests", () => {
  const pair = Pair.settled({ onIoError: "detach" });
  const [alpha, beta] = pair.world.nodes;
  const write = pair.world.request(0, Write, 3);
  pair.settle(50);
  alpha.disk.readError = EIO;
  beta.disk.readError = EIO;
  const bad = pair.world.request(0, Read, 3);
  pair.settle(200);
  assert.equal(bad.answered, EIO);
  alpha.disk.readError = 0;
  beta.disk.readError = 0;
  const good = pair.world.request(0, Read, 3);
  const more = pair.world.request(0, Write, 4);
  pair.settle(200);
  assert.deepEqual(pair.world.dataOf(good), [write.value]);
  assert.equal(more.answered, 0);
  assert.equal(pair.cluster.register.upToDate.length, 2);
});

Deno.test("a failed read waits for a disconnected member, and returns EIO once that member is removed", () => {
  const pair = Pair.settled({ onIoError: "detach" });
  const [alpha] = pair.world.nodes;
  pair.world.setLink(false);
  alpha.disk.readError = EIO;
  const read = pair.world.request(0, Read, 3);
  pair.world.run(500);
  assert.equal(read.answered, null);
  pair.settle(4000);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
  assert.equal(read.answered, EIO);
});

Deno.test("a Primary with a full disk detaches it, but a sole replica waits for free space", () => {
  const pair = Pair.settled({ onIoError: "detach" });
  pair.world.nodes[0].disk.writeError = ENOSPC;
  const first = pair.world.request(0, Write, 3);
  pair.settle(300);
  assert.equal(first.answered, 0);
  assert.equal(pair.world.nodes[0].report!.throughPeer, true);

  const sole = Pair.settled({ onIoError: "detach" });
  const [alpha] = sole.world.nodes;
  sole.world.crash(1, false);
  sole.world.request(0, Write, 1);
  sole.settle(4000);
  assert.deepEqual(sole.cluster.register.upToDate, ["aaaaaaaa"]);
  alpha.disk.writeError = ENOSPC;
  const waiting = [5, 6, 5].map((block) => sole.world.request(0, Write, block));
  const read = sole.world.request(0, Read, 1);
  sole.settle(3000);
  assert.ok(waiting.every((one) => one.answered === null));
  assert.equal(read.answered, 0, "reads continue");
  assert.equal(alpha.report!.disk, "UpToDate");
  alpha.disk.writeError = 0;
  sole.settle(2000);
  assert.ok(waiting.every((one) => one.answered === 0));
  assert.equal(alpha.disk.get(5), waiting[2]!.value);
  const rules = alpha.notes.map(({ rule }) => rule);
  assert.equal(rules.filter((one) => one === "disk-full").length, 1);
  assert.ok(rules.includes("disk-room"));
});

Deno.test("a Secondary whose disk fails or fills up never stops the Primary", () => {
  for (const errno of [EIO, ENOSPC]) {
    const pair = Pair.settled({ onIoError: "detach" });
    const [, beta] = pair.world.nodes;
    beta.disk.writeError = errno;
    const write = pair.world.request(0, Write, 3);
    pair.settle(4000);
    assert.equal(write.answered, 0);
    assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
    assert.equal(beta.report!.disk, "Diskless");
    assert.equal(pair.world.nodes[0].report!.frozen, false);
  }
});

/**
 * Returns a pair that is resynchronizing 600 blocks to beta, of which alpha cannot read the `bad`
 * ones.
 */
function unreadableSource(bad: readonly number[]): Pair {
  const pair = Pair.settled({ onIoError: "detach", extents: 4 });
  const [alpha] = pair.world.nodes;
  pair.world.setLink(false);
  pair.world.request(0, Write, 1000, 600);
  pair.settle(3000);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
  for (const block of bad) alpha.disk.badBlocks.add(block);
  pair.world.setLink(true);
  pair.settle(4000);
  return pair;
}

Deno.test("a resync skips unreadable blocks, and finishes once they are overwritten or readable", () => {
  // Breaks when a latent read error makes the only up-to-date replica stop serving.
  const pair = unreadableSource([1003, 1004, 1400]);
  const [alpha, beta] = pair.world.nodes;
  assert.equal(alpha.report!.disk, "UpToDate");
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 3 * 4096);
  assert.equal(alpha.report!.peers[0]!.resync!.unreadableBytes, 3 * 4096);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"], "beta lacks three blocks");
  assert.equal(beta.disk.get(1599), alpha.disk.get(1599));
  const told = alpha.notes.filter(({ rule }) => rule === "read-error");
  assert.deepEqual(told.map(({ known }) => known["block"]), [1003, 1004, 1400]);
  assert.ok(alpha.notes.some(({ rule }) => rule === "resync-incomplete"));

  const rewrite = pair.world.request(0, Write, 1003, 2);
  pair.settle(11_000);
  assert.equal(rewrite.answered, 0);
  assert.deepEqual(alpha.report!.integrity!.lost, [1400]);
  // The remaining block becomes readable, and a retry copies it.
  alpha.disk.badBlocks.clear();
  pair.settle(21_000);
  assert.equal(alpha.report!.peers[0]!.connection, "Connected");
  assert.equal(pair.cluster.register.upToDate.length, 2);
  for (let block = 1000; block < 1600; block++) {
    assert.equal(beta.disk.get(block), alpha.disk.get(block), `block ${block}`);
  }
  const stalled = alpha.notes.filter(({ rule }) => rule === "resync-stalled");
  assert.equal(stalled.length, 0, "a stuck resync must not be restarted");
});

Deno.test("a disk is considered failed when a resync finds 300 unreadable blocks", () => {
  const bad = Array.from({ length: 300 }, (_, i) => 1000 + 2 * i);
  const pair = unreadableSource(bad);
  assert.equal(pair.world.nodes[0].report!.disk, "Diskless");
});

Deno.test("a member whose resync is stuck on an unreadable block is removed, so that a FLUSH completes", () => {
  const pair = Pair.settled({ onIoError: "detach", volatileCache: true });
  const [alpha] = pair.world.nodes;
  const write = pair.world.request(0, Write, 7, 3);
  pair.settle(100);
  assert.equal(write.answered, 0);
  pair.fail(1, true);
  pair.restart(1, true);
  alpha.disk.badBlocks.add(8);
  pair.settle(20);
  const flush = pair.world.request(0, Flush);
  pair.settle(6000);
  assert.equal(flush.answered, 0);
  assert.deepEqual(pair.cluster.register.upToDate, ["aaaaaaaa"]);
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 4096);
});

Deno.test("a failed read, a later write and a resync of the same block do not deadlock", () => {
  // Breaks when the read waits for the resync, the resync for the write, and the write for the
  // read.
  const pair = Pair.settled({ onIoError: "detach", volatileCache: true });
  const [alpha] = pair.world.nodes;
  pair.world.request(0, Write, 7);
  pair.settle(100);
  pair.fail(1, true);
  alpha.disk.badBlocks.add(7);
  const read = pair.world.request(0, Read, 7);
  pair.world.run(5);
  const write = pair.world.request(0, Write, 7);
  pair.restart(1, true);
  pair.settle(8000);
  assert.notEqual(read.answered, null);
  assert.equal(write.answered, 0);
  assert.equal(alpha.report!.peers[0]!.connection, "Connected");
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
});
