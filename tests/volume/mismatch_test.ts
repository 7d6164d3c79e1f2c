/** Tests the seals that outlast dirty bits, and the data that contradicts a seal. */
import assert from "node:assert/strict";
import { DamageList } from "../../src/volume/disk/damage_list.ts";
import { EXTENT_BYTES } from "../../src/volume/disk/layout.ts";
import { areConfusable } from "../../src/volume/disk/seals.ts";
import { decodeSuperblock, encodeSuperblock } from "../../src/volume/disk/superblock.ts";
import { MOST_REPLACED } from "../../src/volume/integrity/examination.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { DAMAGE_LIMITS } from "../../src/wire/integrity_frames.ts";
import { DamagedPair, GOOD, ROT } from "./damaged_pair.ts";

function sealed(): DamagedPair {
  const it = new DamagedPair();
  it.operate("verify");
  return it;
}

const covered = (it: DamagedPair) => [0, 1].map((i) => it.integrity(i).coveredBytes / EXTENT_BYTES);
const logged = (it: DamagedPair, rule: string) =>
  it.nodes.flatMap(({ notes }) => notes).filter((note) => note.rule === rule).length;

/** The disk of alpha fails, and beta serves in its place. */
function detach(it: DamagedPair): void {
  it.nodes[0].volume!.writebackFailed(5);
  it.until("the detachment", () => it.nodes[0].report!.throughPeer);
}

/** Beta returns, and all its blocks must be compared. */
function resyncBeta(it: DamagedPair): void {
  it.pair.fail(1, false);
  it.nodes[1].changed = "it was mounted";
  it.revive();
}

Deno.test("a resync repairs its source from the target's copy, and seals both replicas", () => {
  // Breaks when a dirty bit removes a confirmed seal, or the resync does not check it.
  const it = sealed();
  [it.rot(1, 33), it.bad(1, 1500), detach(it)];
  const value = it.write(2000);
  [it.rot(1, 1500, GOOD), it.nodes[1].disk.badBlocks.clear(), it.bad(1, 70)];
  [it.failOver(), it.revive()];
  assert.deepEqual([33, 70, 2000].map((block) => it.values(block)), [
    [GOOD, GOOD],
    [GOOD, GOOD],
    [value, value],
  ]);
  assert.deepEqual([it.integrity().corruptBlocks, it.integrity().lost], [1, []]);
  assert.equal(covered(it)[1], 2);
});

Deno.test("a full resync leaves both replicas covered", () => {
  const it = new DamagedPair();
  resyncBeta(it);
  it.rot(0, 33);
  it.operate("verify");
  assert.deepEqual([covered(it), it.values(33)], [[2, 2], [GOOD, GOOD]]);
});

Deno.test("a resync keeps the target's copy if the source does not retain its repair", () => {
  // Breaks when the failed repair is followed by a copy of the wrong block.
  const it = sealed();
  it.rot(0, 33);
  it.nodes[0].disk.write = () => {};
  resyncBeta(it);
  assert.deepEqual([it.values(33), it.integrity().disputed], [[ROT, GOOD], [33, 1]]);
});

Deno.test("a seal that has missed a write in a crash does not bring the old content back", () => {
  // Breaks when the stamps stay confirmed after a crash, or an unconfirmed one outlasts a dirty bit.
  const it = sealed();
  detach(it);
  const metadata = it.nodes[1].disk.metadata.slice();
  const value = it.write(33);
  it.request(RequestKind.Flush, 0);
  it.pair.fail(1, true);
  it.nodes[1].disk.metadata.set(metadata);
  it.pair.restart(1, true);
  [it.failOver(), it.revive()];
  assert.deepEqual([it.values(33), it.integrity().mismatched], [[value, value], undefined]);
});

Deno.test("a clean restart keeps the seals confirmed", () => {
  const it = sealed();
  it.nodes[1].volume!.handleCommand({ type: "close" });
  it.pair.settle(100);
  [it.pair.fail(1, false), it.revive()];
  [it.rot(1, 33), detach(it), it.failOver(), it.revive()];
  assert.deepEqual(it.values(33), [GOOD, GOOD]);
});

Deno.test("a seal that the peer lacks never overwrites the peer", () => {
  // Breaks when an old copy of the Primary's disk decides against a write that only the peer has.
  const it = sealed();
  it.records[1].clear();
  [it.pair.fail(1, false), it.revive(), it.rot(1, 33), it.rot(0, 70)];
  it.operate("verify");
  assert.deepEqual([it.values(33), it.values(70)], [[GOOD, ROT], [GOOD, GOOD]]);
  assert.deepEqual(it.integrity().disputed, [33, 1]);
});

Deno.test("the seal of a void copy does not describe the write that it has missed", () => {
  const it = sealed();
  it.pair.world.setLink(false);
  it.write(33);
  it.nodes[0].disk.badBlocks.add(33);
  it.synchronize();
  assert.deepEqual([it.integrity().lost, covered(it)], [[33], [1, 1]]);
});

Deno.test("the same damage on both disks is listed until it is overwritten or accepted", () => {
  // Breaks when a scrub records a new checksum for it, also with --repair.
  const it = sealed();
  for (const index of [0, 1]) [it.rot(index, 33), it.rot(index, 70)];
  it.operate("verify-repair");
  it.write(32, 8);
  [it.failOver(), it.revive(), it.operate("verify"), it.operate("repair")];
  assert.deepEqual([0, 1].map((i) => it.integrity(i).mismatched), Array(2).fill([40, 8, 64, 16]));
  it.write(40, 8);
  assert.deepEqual([it.integrity().mismatched, it.read(70)], [[64, 16], [ROT]]);
  assert.equal(logged(it, "checksum-mismatch"), 1);
  [it.operate("repair", { keep: "beta" }), it.operate("verify")];
  assert.deepEqual([it.integrity(0).mismatched, covered(it)], [undefined, [2, 2]]);
});

Deno.test("an accepted mismatch is not reported again, by either node", () => {
  const it = sealed();
  [it.rot(0, 33), it.rot(1, 33), it.operate("verify"), it.operate("repair", { keep: "alpha" })];
  [it.failOver(), it.revive(), it.operate("verify")];
  assert.equal(it.integrity().mismatched, undefined);
});

Deno.test("a resync lists a chunk that it must copy although no copy matches", () => {
  const it = sealed();
  [it.rot(0, 33), it.rot(1, 33, 4712), resyncBeta(it)];
  assert.deepEqual([it.values(33), it.integrity(1).mismatched], [[ROT, ROT], [32, 16]]);
  it.pair.world.setLink(false);
  it.write(2000);
  assert.equal(it.operate("repair", { keep: "alpha" }), null);
  assert.equal(it.integrity().mismatched, undefined);
});

Deno.test("a full list of mismatches joins its closest ranges", () => {
  const list = new DamageList(undefined, () => {});
  for (let i = 0; i < DAMAGE_LIMITS.mismatched; i++) list.mismatch(100 * i, 100 * i + 16);
  list.mismatch(220, 236);
  const stored = list.value.mismatched!;
  assert.equal(stored.length, 2 * DAMAGE_LIMITS.mismatched);
  assert.deepEqual(stored.slice(2, 8), [100, 16, 200, 36, 300, 16]);
});

Deno.test("more mismatches than the stored list can hold end with their overwrites", () => {
  // Breaks when the intact blocks between joined ranges remain listed.
  const it = sealed();
  const chunks = Array.from({ length: DAMAGE_LIMITS.mismatched + 10 }, (_, i) => 32 * i);
  for (const first of chunks) [it.rot(0, first), it.rot(1, first)];
  it.operate("verify");
  assert.deepEqual(it.integrity().mismatched, chunks.flatMap((first) => [first, 16]));
  for (const first of chunks) it.write(first + 4, 8);
  for (const first of chunks) [it.write(first, 4), it.write(first + 12, 4)];
  it.pair.settle(1000);
  assert.deepEqual([0, 1].map((i) => it.integrity(i).mismatched), [undefined, undefined]);
});

Deno.test("a seal that opposes --repair makes a dispute, which only --keep ends", () => {
  // Breaks when the seal overrules the administrator, at once or in a later examination.
  for (const [keep, value] of [["alpha", ROT], ["beta", GOOD]] as const) {
    const it = sealed();
    [it.rot(0, 33), it.rot(1, 70)];
    for (const what of ["verify-repair", "repair", "verify", "verify-repair"] as const) {
      it.operate(what);
      assert.deepEqual([it.values(33), it.values(70)], [[ROT, GOOD], [GOOD, GOOD]], what);
      assert.deepEqual([it.integrity().disputed, it.integrity().corruptBlocks], [[33, 1], 0]);
    }
    it.operate("repair", { keep });
    assert.deepEqual([it.values(33), covered(it)], [[value, value], [1, 1]]);
  }
});

Deno.test("a seal overrules the setting verify_repair", () => {
  const it = new DamagedPair({ verify: { every: 8000, repair: true } });
  it.operate("verify");
  it.rot(0, 33);
  it.until("the scheduled scrub", () => it.integrity().repairedBlocks > 0);
  assert.deepEqual(it.values(33), [GOOD, GOOD]);
});

Deno.test("after a crash, a seal does not replace whole chunks of the served replica", () => {
  // Breaks when a scrub reverts a file that a rescue system has written.
  const it = sealed();
  it.pair.fail(1, true);
  for (let block = 32; block < 66; block++) it.rot(1, block);
  [it.revive(), it.failOver(), it.revive(), it.operate("verify")];
  assert.deepEqual([it.read(32, 34), it.integrity().disputed], [[ROT], [32, 34]]);
});

Deno.test("a disk that returns much wrong data is replaced by its healthy twin", () => {
  // Breaks when it keeps serving, or each chunk causes a warning.
  const it = sealed();
  for (let block = 0; block < 1024; block++) it.rot(0, block);
  it.operate("verify");
  assert.deepEqual([it.nodes[0].report!.disk, it.read(0, 1024)], ["Diskless", [GOOD]]);
  assert.deepEqual([logged(it, "corruption-repaired"), logged(it, "disk-failed")], [1, 1]);
  [it.failOver(), it.revive(), it.pair.settle(1000)];
  assert.deepEqual([it.values(1000), it.nodes[1].report!.differs], [[GOOD, GOOD], undefined]);
});

Deno.test("much wrong data is disputed if the twin has had errors too", () => {
  const it = sealed();
  it.rot(1, 0);
  for (let block = 256; block < 1024; block++) it.rot(0, block);
  it.operate("verify");
  const first = 256 + MOST_REPLACED.confirmed;
  assert.deepEqual([it.nodes[0].report!.disk, it.integrity().disputed], ["UpToDate", [
    first,
    1024 - first,
  ]]);
});

Deno.test("a program that knows no terms finds no scrubFrom, and so drops the stamps", () => {
  const page = encodeSuperblock(sealed().pair.superblock(0), 1);
  assert.doesNotMatch(new TextDecoder().decode(page), /scrubFrom/);
  assert.equal(typeof decodeSuperblock(page).superblock!.scrubFrom, "number");
});

Deno.test("a repair without proof does not cost the rest of its extent the seal", () => {
  // Breaks when --repair chooses a block that no copy can prove, and then copies other rot unchecked.
  const it = sealed();
  [it.rot(0, 3), it.rot(1, 3, ROT + 1), it.rot(0, 900)];
  it.operate("verify-repair");
  assert.deepEqual([it.values(3), it.values(900)], [[ROT, ROT + 1], [ROT, GOOD]]);
});

Deno.test("a block that a seal has proved wrong stays listed after a write removes the seal", () => {
  // Breaks when a dispute forgets its evidence, so that the next --repair overwrites the correct copy.
  const it = sealed();
  it.rot(0, 33);
  it.operate("verify-repair");
  assert.deepEqual(it.integrity().mismatched, [32, 16]);
  it.write(900);
  it.operate("verify-repair");
  assert.deepEqual(it.values(33), [ROT, GOOD]);
});

Deno.test("a seal that crosses a resize causes no mismatch", () => {
  // Breaks when the Secondary, which grows first, applies the seal of a shorter extent.
  const it = new DamagedPair({ extents: 2.5 });
  let [holds, isHeld] = [true, false];
  it.pair.world.filter = (to, message) => {
    const { kind, offset, length } = message as { kind: number; offset: number; length: number };
    const isLast = to === 0 && kind === FrameKind.Differs && offset + length === 10 << 20;
    isHeld ||= isLast;
    return !(holds && isLast);
  };
  it.nodes[0].volume!.handleCommand({ type: "operate", id: 0, what: "verify" });
  it.until("the last answer of the scrub", () => isHeld);
  for (const node of it.nodes) node.resize(16 << 20);
  it.pair.settle(500);
  holds = false;
  it.pair.settle(1500);
  [it.failOver(), it.revive(), it.operate("verify")];
  assert.equal(it.integrity().mismatched, undefined);
});

Deno.test("a choice that the seal confirms leaves the seal", () => {
  const it = sealed();
  it.records[1].clear();
  [it.pair.fail(1, false), it.revive(), it.rot(1, 33), it.operate("verify-repair")];
  assert.deepEqual([it.values(33), covered(it)[0]], [[GOOD, GOOD], 2]);
});

Deno.test("changes that cancel out in the stamp do not bring the old checksums back", () => {
  // Breaks when the cache, or the file after a crash, still has a record that fits the new stamp.
  for (const losesRecord of [false, true]) {
    const it = sealed();
    // The first extent has no seal during a scrub, so the cache keeps the record of the second.
    const scrub = () => [it.write(0), it.operate("verify")];
    scrub();
    const [old, value] = [it.records[0].get(1)!, it.write(1024 + 13)];
    for (const index of [0, 1]) it.rot(index, 1024 + 28, value);
    scrub();
    assert.ok(areConfusable(old, it.records[0].get(1)!));
    if (losesRecord) it.records[0].set(1, old);
    for (let round = 0; round < 3; round++) scrub();
    assert.deepEqual([it.integrity().mismatched, covered(it)], [undefined, [2, 2]]);
  }
});
