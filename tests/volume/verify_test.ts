import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { isFrame } from "./harness.ts";
import { Pair } from "./pair.ts";

const Write = RequestKind.Write;

function verify(pair: Pair, repair: boolean, index = 0): string | null {
  const node = pair.world.nodes[index]!;
  const id = node.asks.length + 1;
  node.volume!.handleCommand({ type: "operate", id, what: repair ? "verify-repair" : "verify" });
  pair.settle(20);
  const answer = node.asks.find((ask) => ask.type === "operated" && ask.id === id);
  return answer?.type === "operated" ? answer.error : "no answer";
}

/** Returns an in-sync pair in which these blocks have been corrupted on beta's disk. */
function corrupted(blocks: readonly number[], options = {}): Pair {
  const pair = Pair.settled({ extents: 4, ...options });
  for (let first = 0; first < 4096; first += 256) pair.world.request(0, Write, first, 200);
  pair.settle(200);
  for (const block of blocks) pair.world.nodes[1].disk.write(block, 4711, true);
  return pair;
}

Deno.test("a verification of identical replicas reports no difference and sends no data", () => {
  const pair = corrupted([]);
  let sent = 0;
  pair.world.onDeliver = (_, message) => {
    if (isFrame(message, FrameKind.Resync)) sent++;
  };
  assert.equal(verify(pair, true), null);
  pair.settle(3000);
  const { verified, peers } = pair.world.nodes[0].report!;
  assert.equal(verified!.differing, 0);
  assert.equal(peers[0]!.outOfSyncBytes, 0);
  assert.equal(peers[0]!.connection, "Connected");
  assert.equal(sent, 0);
});

// Block 230 was never written, so it is zero on alpha.
const CORRUPTED = [0, 17, 18, 230, 4095];

Deno.test("a verification without repair records differing blocks, and no resync copies them", () => {
  const pair = corrupted(CORRUPTED);
  const [alpha, beta] = pair.world.nodes;
  assert.equal(verify(pair, false), null);
  pair.settle(3000);
  assert.equal(alpha.report!.verified!.differing, CORRUPTED.length);
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, CORRUPTED.length * 4096);
  assert.deepEqual(pair.superblock(1).annex!.damage.disputed, [0, 1, 17, 2, 230, 1, 4095, 1]);
  assert.equal(beta.disk.get(17), 4711);
  pair.world.setLink(false);
  pair.settle(100);
  pair.world.setLink(true);
  pair.settle(4000);
  assert.equal(alpha.report!.peers[0]!.connection, "Connected");
  for (const block of CORRUPTED) assert.equal(beta.disk.get(block), 4711);
});

Deno.test("each verification finds the same differences until one of them repairs the blocks", () => {
  const pair = corrupted(CORRUPTED);
  const [alpha, beta] = pair.world.nodes;
  for (const repair of [false, false, true]) {
    assert.equal(verify(pair, repair), null);
    pair.settle(4000);
    const { differing, repaired } = alpha.report!.verified!;
    assert.deepEqual([differing, repaired], [CORRUPTED.length, repair]);
  }
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
  for (const block of CORRUPTED) assert.equal(beta.disk.get(block), alpha.disk.get(block));
});

Deno.test("a verification with repair copies the differing blocks while the peer stays in the in-sync set", () => {
  const pair = corrupted(CORRUPTED);
  const [alpha, beta] = pair.world.nodes;
  const { version } = pair.cluster.register;
  assert.equal(verify(pair, true), null);
  pair.settle(4000);
  const found = { at: 0, differing: 5, repaired: true, unread: 0 };
  assert.deepEqual({ ...alpha.report!.verified!, at: 0 }, found);
  for (const block of CORRUPTED) assert.equal(beta.disk.get(block), alpha.disk.get(block));
  assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
  assert.equal(alpha.report!.peers[0]!.connection, "Connected");
  assert.equal(beta.report!.peers[0]!.connection, "Connected");
  assert.equal(pair.cluster.register.version, version);
  const write = pair.world.request(0, Write, 17);
  const flush = pair.world.request(0, RequestKind.Flush);
  pair.settle(100);
  assert.deepEqual([write.answered, flush.answered], [0, 0]);
});

Deno.test("a verification resumes after a lost link and a restart of the Primary's agent", () => {
  const pair = corrupted([30_000], { extents: 40 });
  let asked = 0;
  pair.world.filter = (_, message) => {
    if (!isFrame(message, FrameKind.Sums)) return true;
    // Slow the verification down, so that it can be interrupted halfway.
    return ++asked % 4 === 0;
  };
  assert.equal(verify(pair, false), null);
  pair.settle(120);
  const half = pair.world.nodes[0].report!.peers[0]!;
  assert.equal(half.connection, "VerifySource");
  assert.equal(pair.world.nodes[1].report!.peers[0]!.connection, "VerifyTarget");
  pair.world.setLink(false);
  pair.settle(100);
  const noted = pair.superblock(0).verify!;
  assert.ok(noted.block > 0 && noted.block < pair.world.layout.blocks, `${noted.block}`);
  pair.world.filter = () => true;
  pair.fail(0, false);
  pair.restart(0);
  pair.settle(200);
  pair.world.setLink(true);
  if (pair.world.nodes[0].report!.role !== "Primary") pair.take(0);
  let first = Infinity;
  pair.world.onDeliver = (_, message) => {
    if (isFrame(message, FrameKind.Sums) && "flags" in message && message.flags !== 0) {
      first = Math.min(first, message.offset / 4096);
    }
  };
  pair.settle(8000);
  assert.ok(first >= noted.block, `began again at ${first}, ${noted.block} was noted`);
  assert.ok(noted.block <= 30_000);
  assert.equal(pair.world.nodes[0].report!.verified!.differing, 1);
});

Deno.test("blocks that only one replica can read count as differing", () => {
  for (const index of [0, 1]) {
    // At full speed, so many blocks would meet the error that the disk would count as failed.
    const pair = corrupted([], { resync: { rateMax: 8 << 20 } });
    const [alpha, beta] = pair.world.nodes;
    const { disk } = pair.world.nodes[index]!;
    disk.readError = 5;
    assert.equal(verify(pair, true), null);
    pair.settle(40);
    disk.readError = 0;
    pair.settle(4000);
    const { differing, unread } = alpha.report!.verified!;
    assert.ok(differing >= 32, `what cannot be read differs: ${differing} blocks`);
    assert.equal(unread, 0);
    assert.equal(alpha.report!.disk, "UpToDate");
    assert.equal(beta.report!.disk, "UpToDate");
    assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
    const { notes } = pair.world.nodes[index]!;
    assert.ok(notes.some(({ rule, text }) => rule === "read-error" && text.includes("blocks")));
  }
});

Deno.test("a verification repairs the Primary's unreadable blocks with the Secondary's data", () => {
  const pair = corrupted([]);
  const [{ disk }, beta] = pair.world.nodes;
  const value = beta.disk.get(17);
  disk.badBlocks.add(17).add(230);
  disk.cache.set(17, 4711);
  assert.equal(verify(pair, false), null);
  pair.settle(4000);
  assert.equal(disk.badBlocks.size, 0);
  assert.equal(disk.get(17), value);
  assert.equal(pair.world.nodes[0].report!.verified!.differing, 2);
  assert.equal(verify(pair, false), null);
  pair.settle(4000);
  const { differing, unread } = pair.world.nodes[0].report!.verified!;
  assert.deepEqual([differing, unread], [0, 0]);
  pair.world.nodes[0].volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(100);
  assert.equal(pair.cluster.demoted[0], true, "no internal read blocks the demotion");
});

Deno.test("a verification rewrites the Secondary's unreadable blocks even without repair", () => {
  for (const cancelled of [false, true]) {
    const pair = corrupted([]);
    const [alpha, beta] = pair.world.nodes;
    const { version } = pair.cluster.register;
    beta.disk.badBlocks.add(17);
    let asked = 0;
    pair.world.filter = (_, message) =>
      !cancelled || !isFrame(message, FrameKind.Sums) || ++asked === 1;
    assert.equal(verify(pair, false), null);
    pair.settle(40);
    assert.ok(beta.notes.some(({ rule }) => rule === "read-error"));
    if (cancelled) {
      alpha.volume!.handleCommand({ type: "operate", id: 99, what: "verify-cancel" });
      pair.world.filter = () => true;
    }
    pair.settle(4000);
    assert.equal(alpha.report!.peers[0]!.outOfSyncBytes, 0);
    assert.equal(alpha.report!.peers[0]!.connection, "Connected");
    assert.equal(pair.cluster.register.version, version, "it never leaves the set");
    assert.equal(beta.disk.badBlocks.size, 0);
    if (!cancelled) assert.equal(alpha.report!.verified!.repaired, true);
  }
});

Deno.test("a peer that leaves the in-sync set during or after a verification rejoins", () => {
  // Breaks when the peer waits for a new session, which never starts because it stays connected.
  for (const finished of [false, true]) {
    const pair = corrupted(CORRUPTED);
    const [alpha, beta] = pair.world.nodes;
    const { cluster: { register } } = pair;
    pair.world.filter = (_, message) => finished || !isFrame(message, FrameKind.Differs);
    assert.equal(verify(pair, false), null);
    pair.settle(finished ? 3000 : 20);
    // A removal that was requested during an earlier disconnection is chosen late.
    register.version++;
    register.upToDate = ["aaaaaaaa"];
    register.generation = "00000000000000ee";
    pair.settle(20);
    pair.world.filter = () => true;
    pair.settle(4000);
    assert.deepEqual(register.upToDate, ["aaaaaaaa", "bbbbbbbb"]);
    assert.deepEqual([alpha.report!.differs, beta.disk.get(17)], [true, 4711]);
  }
});

Deno.test("a verification is refused on a Secondary or without a peer, and starts automatically when it is due", () => {
  const pair = corrupted([3], { verify: { every: 20_000, repair: true } });
  assert.match(verify(pair, false, 1)!, /beta is not Primary\. Run this command on alpha/);
  pair.world.setLink(false);
  pair.settle(50);
  assert.match(verify(pair, false)!, /on beta is disconnected or out of sync/);
  pair.world.setLink(true);
  pair.settle(4000);
  pair.world.nodes[1].disk.write(3, 4711, true);
  assert.equal(pair.world.nodes[0].report!.verified, undefined);
  pair.settle(25_000);
  assert.equal(pair.world.nodes[0].report!.verified!.differing, 1);
  assert.equal(pair.world.nodes[1].disk.get(3), pair.world.nodes[0].disk.get(3));
});

Deno.test("writes continue during a verification, and are never reported as differences", () => {
  const pair = corrupted([]);
  assert.equal(verify(pair, false), null);
  for (let round = 0; round < 60; round++) {
    pair.world.request(0, Write, (round * 67) % 4000, 3);
    pair.settle(10);
  }
  pair.settle(2000);
  assert.equal(pair.world.nodes[0].report!.verified!.differing, 0);
  assert.ok(pair.world.requests.every(({ answered }) => answered === 0));
});
