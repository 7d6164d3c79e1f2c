/** Tests the repair of unreadable blocks, and the handling of lost and disputed ones. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { DAMAGE_LIMITS } from "../../src/wire/integrity_frames.ts";
import { DamagedPair, EIO, GOOD, ROT } from "./damaged_pair.ts";
import { FakeDisk } from "./fake_disk.ts";

Deno.test("a read succeeds if each of its blocks is readable on one replica", () => {
  const it = new DamagedPair();
  it.bad(0, 33);
  it.bad(1, 42);
  assert.deepEqual(it.read(0, 600), [GOOD]);
  assert.deepEqual([...it.values(33), ...it.values(42)], [GOOD, GOOD, GOOD, GOOD]);
  assert.ok(!it.nodes[0].notes.some(({ rule }) => rule === "session-lost"));
  for (const index of [0, 1]) assert.equal(it.integrity(index).repairedBlocks, 1);
});

Deno.test("the errors of a disk are reported across a crash, until they are cleared", () => {
  const it = new DamagedPair();
  it.bad(0, 33);
  it.read(33);
  it.pair.settle(1000);
  for (let i = 0; i < 2; i++) [it.failOver(), it.revive()];
  assert.deepEqual([it.integrity(0).failing, it.integrity(1).failing], [true, false]);
  it.operate("clear-errors");
  assert.deepEqual([it.integrity().failing, it.integrity().repairedBlocks], [false, 1]);
});

Deno.test("the repair of an unreadable block leaves a neighbouring difference alone", () => {
  for (const [bad, way] of [[1, "scrub"], [0, "scrub"], [0, "read"]] as const) {
    const it = new DamagedPair();
    it.bad(bad, 33);
    it.rot(1 - bad, 34);
    if (way === "read") it.read(32, 16);
    it.operate(way === "read" ? "repair" : "verify");
    assert.deepEqual(it.values(33), [GOOD, GOOD]);
    assert.equal(it.values(34)[bad], GOOD);
    assert.deepEqual(it.integrity(1).disputed, [34, 1]);
  }
});

Deno.test("a block that is unreadable on both replicas costs only that block", () => {
  for (const ending of ["write", "zero"]) {
    const it = new DamagedPair();
    for (const index of [0, 1]) it.bad(index, 33);
    assert.deepEqual([it.read(33), it.read(32), it.read(34, 20)], [EIO, [GOOD], [GOOD]]);
    assert.deepEqual([it.integrity(0).lost, it.integrity(1).lost], [[33], [33]]);
    const value = ending === "write" ? it.write(33) : it.operate("repair", { zero: true }) ?? 0;
    assert.deepEqual([it.read(33), it.integrity(0).lost, it.integrity(1).lost], [[value], [], []]);
  }
});

Deno.test("a block that the only member cannot read is repaired when the other replica returns", () => {
  const it = new DamagedPair();
  it.pair.world.setLink(false);
  it.bad(0, 33);
  assert.deepEqual([it.read(33), it.integrity().lost], [EIO, [33]]);
  it.synchronize();
  it.pair.settle(1500);
  assert.deepEqual([it.values(33), it.integrity().lost], [[GOOD, GOOD], []]);
});

/** Alpha cannot read a write to block 33 that beta has missed, and beta has joined without it. */
function withVoidCopy() {
  const it = new DamagedPair({ volatileCache: true });
  it.pair.world.setLink(false);
  const value = it.write(32, 3);
  it.request(RequestKind.Flush, 0);
  it.nodes[0].disk.badBlocks.add(33);
  it.synchronize();
  return { it, value };
}

Deno.test("a replica joins without a lost block, and never returns its outdated copy", () => {
  const { it, value } = withVoidCopy();
  assert.equal(it.read(33), EIO);
  it.failOver();
  assert.deepEqual([it.read(32), it.read(33), it.read(34)], [[value], EIO, [value]]);
  assert.equal(it.request(RequestKind.Write, 33, 1 / 8).answered, EIO);
  it.revive();
  assert.equal(it.read(33), EIO);
  assert.equal(it.operate("repair", { keep: "beta" }), null);
  assert.deepEqual([it.read(33), it.values(33), it.integrity(0).lost], [[GOOD], [GOOD, GOOD], []]);
});

Deno.test("a lost block that becomes readable replaces the outdated copy", () => {
  const { it, value } = withVoidCopy();
  it.nodes[0].disk.badBlocks.clear();
  it.until("the retry", () => it.integrity(1).lost.length === 0);
  assert.deepEqual(it.values(33), [value, value]);
});

Deno.test("a write to a lost block is acknowledged only after both replicas have unlisted it", () => {
  for (const slow of [0, 1]) {
    const { it } = withVoidCopy();
    it.pair.world.diskMay = (node, what) => node !== slow || what !== "disk meta";
    const write = it.pair.world.request(0, RequestKind.Write, 33);
    it.pair.settle(300);
    assert.deepEqual([write.answered, it.values(33)], [null, [write.value, write.value]]);
    it.pair.world.diskMay = () => true;
    it.until("the write", () => write.answered === 0);
    it.failOver();
    assert.deepEqual(it.read(33), [write.value]);
  }
});

Deno.test("a resync records no loss while the whole disk is unreadable", () => {
  const it = new DamagedPair();
  const [{ disk }] = it.nodes;
  it.pair.world.setLink(false);
  const value = it.write(33);
  disk.readError = EIO;
  it.pair.world.setLink(true);
  it.pair.settle(25_000);
  assert.deepEqual([it.pair.cluster.register.upToDate.length, it.integrity().lost], [1, []]);
  disk.readError = 0;
  it.synchronize();
  assert.deepEqual(it.values(33), [value, value]);
});

Deno.test("a write to a part of an unreadable block fails no disk", () => {
  for (const bad of [[0], [1], [0, 1]]) {
    const it = new DamagedPair();
    for (const index of bad) it.bad(index, 33);
    const writes = [0, 1].map((i) =>
      it.pair.world.request(0, RequestKind.Write, 33 + i / 8, 1 / 8)
    );
    it.pair.settle(1000);
    for (const { answered } of writes) assert.equal(answered, bad.length === 2 ? EIO : 0);
    for (const { report } of it.nodes) assert.equal(report!.disk, "UpToDate");
    assert.deepEqual(it.integrity().lost, bad.length === 2 ? [33] : []);
    if (bad.length === 1) assert.deepEqual(it.values(33), [writes[1]!.value, writes[1]!.value]);
    it.write(32, 4);
    it.synchronize();
  }
});

/** Block 33 has rotted on alpha, in an extent that is still in the activity log. */
function disputed(): DamagedPair {
  const it = new DamagedPair();
  it.rot(0, 33);
  it.operate("verify");
  it.write(40);
  return it;
}

Deno.test("both versions of a disputed block outlast failovers, until a side is chosen", () => {
  for (const [keep, value] of [["alpha", ROT], ["beta", GOOD]] as const) {
    const it = disputed();
    for (let i = 0; i < 2; i++) [it.failOver(), it.write(34), it.revive()];
    assert.deepEqual([it.values(33), it.nodes[1].report!.differs], [[ROT, GOOD], true]);
    assert.match(it.operate("repair", { keep, block: 34 })!, /not damaged/);
    it.operate("repair", { keep, block: 33 });
    assert.deepEqual([it.values(33), it.nodes[1].report!.differs], [[value, value], undefined]);
  }
});

Deno.test("a write to a disputed block reaches a replica that has missed it", () => {
  for (const blocks of [1, 1 / 8]) {
    const it = disputed();
    it.failOver();
    const value = it.write(33, blocks);
    it.revive();
    it.pair.settle(1000);
    assert.deepEqual([it.values(33), it.nodes[0].report!.differs], [[value, value], undefined]);
  }
});

Deno.test("a new disk receives the disputed blocks", () => {
  const it = disputed();
  const { world } = it.pair;
  it.pair.fail(1, false);
  it.write(41);
  const disk = new FakeDisk(world.format(1, "cccccccc"), world.layout.size, {});
  Object.assign(it.nodes[1], { replicaId: "cccccccc", disk });
  it.revive();
  assert.deepEqual([it.values(33), it.integrity(1).disputed], [[ROT, ROT], []]);
});

Deno.test("a dispute does not keep the Primary from detaching a failed disk", () => {
  const it = disputed();
  it.nodes[0].disk.writeError = EIO;
  it.write(50);
  assert.deepEqual(it.read(33), [GOOD]);
  const value = it.write(33);
  assert.deepEqual([it.read(33), it.integrity(1).disputed], [[value], []]);
});

Deno.test("a choice also resolves the differences for which the list has no room", () => {
  const it = new DamagedPair();
  for (let i = 0; i < DAMAGE_LIMITS.disputed + 20; i++) it.rot(0, 2 * i);
  it.operate("verify");
  assert.equal(it.pair.superblock(1).annex!.damage.unlisted, true);
  it.operate("repair", { keep: "beta" });
  assert.deepEqual([it.read(0, 2048), it.nodes[0].report!.differs], [[GOOD], undefined]);
});

for (const isBusy of [false, true]) {
  Deno.test(`a sector that blocks its disk for 7 s is repaired ${isBusy ? "despite" : "without"} lost sessions`, () => {
    const it = new DamagedPair();
    const [{ world }, [alpha, { disk }]] = [it.pair, it.nodes];
    it.bad(1, 300);
    // The failure is withheld, and so is every other completion of that disk.
    let busyUntil = 0;
    const volume = it.nodes[1].volume!;
    const done = volume.done.bind(volume);
    world.diskMay = (node) => node === 0 || world.now >= busyUntil;
    volume.done = (tag, errno) => {
      if (errno === 0) return done(tag, errno);
      busyUntil = world.now + 7000;
      world.pending.unshift({ what: "disk error", node: 1, run: () => done(tag, errno) });
    };
    alpha.volume!.handleCommand({ type: "operate", id: 0, what: "verify" });
    for (let second = 0; second < 90 && !alpha.report!.verified; second++) {
      if (isBusy) world.request(0, RequestKind.Write, 2000);
      it.pair.settle(1000);
    }
    assert.deepEqual([disk.get(300), alpha.report!.verified?.repaired], [GOOD, true]);
    const lost = alpha.notes.filter(({ rule }) => rule === "session-lost").length;
    assert.ok(isBusy ? lost > 0 && lost <= 3 : lost === 0, `${lost} sessions were lost`);
  });
}

Deno.test("a dead disk is noticed without clients, and one bad sector is only repaired", () => {
  const it = new DamagedPair();
  it.bad(1, 0);
  it.pair.settle(31_000);
  assert.deepEqual([it.values(0), it.nodes[1].report!.disk], [[GOOD, GOOD], "UpToDate"]);
  for (const { disk } of it.nodes) disk.readError = EIO;
  it.pair.settle(32_000);
  assert.deepEqual(it.nodes.map(({ report }) => report!.disk), ["UpToDate", "Diskless"]);
  assert.equal(it.nodes[0].report!.integrity!.failing, true);
});

Deno.test("a disk that retains no repair is given up", () => {
  const it = new DamagedPair();
  it.nodes[0].disk.readError = EIO;
  it.operate("verify");
  assert.deepEqual([it.nodes[0].report!.disk, it.read(0, 2048)], ["Diskless", [GOOD]]);
});
