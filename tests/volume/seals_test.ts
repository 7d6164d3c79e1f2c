/** Tests scrubs: their seals, their schedule, and the retirement of extents from the activity log. */
import assert from "node:assert/strict";
import { EXTENT_BYTES, SUPERBLOCK_OFFSETS } from "../../src/volume/disk/layout.ts";
import { encodeSuperblock } from "../../src/volume/disk/superblock.ts";
import { DAY, nextScrubAt } from "../../src/volume/integrity/scrub_schedule.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { DamagedPair, EIO, GOOD, ROT } from "./damaged_pair.ts";
import { isFrame, type WorldOptions } from "./harness.ts";

function sealed(options?: WorldOptions): DamagedPair {
  const it = new DamagedPair(options);
  it.operate("verify");
  return it;
}

const covered = (it: DamagedPair) => [0, 1].map((i) => it.integrity(i).coveredBytes / EXTENT_BYTES);

Deno.test("a seal decides the differences of one chunk in both directions", () => {
  const it = sealed();
  [it.rot(0, 32), it.rot(1, 33), it.bad(0, 34), it.bad(1, 35), it.rot(0, 36, 0)];
  for (let block = 64; block < 80; block++) it.rot(0, block);
  it.operate("verify");
  for (let block = 32; block < 80; block++) assert.deepEqual(it.values(block), [GOOD, GOOD]);
  assert.deepEqual([0, 1].map((index) => it.integrity(index).corruptBlocks), [18, 1]);
  assert.deepEqual([covered(it), it.nodes[0].report!.differs], [[2, 2], undefined]);
  assert.equal(it.nodes[1].report!.verified!.differing, 21);
});

Deno.test("a copy that contradicts the seal does not repair the other one", () => {
  const it = sealed();
  [it.bad(0, 33), it.rot(1, 33), it.rot(0, 50), it.rot(1, 50, 4712)];
  it.operate("verify");
  assert.deepEqual([it.integrity().disputed, it.read(33)], [[33, 1, 50, 1], EIO]);
});

Deno.test("a failover neither spreads the rot of an idle extent nor loses its seal", () => {
  const it = sealed();
  it.write(2000);
  assert.deepEqual(it.pair.logExtents(0), [1]);
  it.rot(1, 33);
  [it.failOver(), it.revive()];
  assert.deepEqual([it.values(33), covered(it)], [[GOOD, ROT], [1, 1]]);
  it.operate("verify");
  assert.deepEqual(it.values(33), [GOOD, GOOD]);
});

Deno.test("a seal that a crashed Secondary has kept does not undo a write", () => {
  const it = sealed();
  it.pair.world.diskMay = (node, what) => node === 0 || what !== "disk meta";
  const metadata = it.nodes[1].disk.metadata.slice();
  const value = it.write(33);
  it.request(RequestKind.Flush, 0);
  it.pair.fail(1, true);
  it.nodes[1].disk.metadata.set(metadata);
  it.pair.world.diskMay = () => true;
  it.revive();
  it.nodes[0].volume!.handleCommand({ type: "demote", forced: false });
  it.pair.settle(200);
  [it.failOver(), it.revive()];
  assert.deepEqual(covered(it), [1, 2]);
  // The disk of beta silently returns to the content that its seal describes.
  it.rot(1, 33, GOOD);
  it.operate("verify");
  assert.deepEqual([it.values(33), it.integrity().disputed], [[value, GOOD], [33, 1]]);
});

Deno.test("an extent that is written during its scrub is not sealed", () => {
  const it = new DamagedPair();
  it.pair.world.onDeliver = (_, message) => {
    if (!isFrame(message, FrameKind.Sums) || !("offset" in message)) return;
    if (message.offset === 2 << 20) it.pair.world.request(0, RequestKind.Write, 3);
  };
  it.operate("verify");
  assert.deepEqual(covered(it), [1, 1]);
});

Deno.test("a damaged record leaves the decision to the administrator", () => {
  const it = sealed();
  it.records[0].get(0)![9]! ^= 1;
  it.rot(1, 33);
  it.operate("verify");
  assert.deepEqual([it.values(33), covered(it)], [[GOOD, ROT], [1, 1]]);
});

Deno.test("seals are dropped after an older version, an outside change or the loss of their file", () => {
  for (const way of ["none", "older", "changed", "file"]) {
    const it = sealed();
    it.pair.fail(1, false);
    const page = encodeSuperblock({ ...it.pair.superblock(1), scrubFrom: undefined }, 1000);
    if (way === "older") {
      SUPERBLOCK_OFFSETS.forEach((at) => it.nodes[1].disk.metadata.set(page, at));
    }
    if (way === "changed") it.nodes[1].changed = "it was mounted";
    if (way === "file") it.records[1].clear();
    // A resync would seal the extents again.
    it.pair.world.setLink(false);
    it.pair.restart(1, true);
    it.pair.settle(100);
    assert.equal(covered(it)[1], way === "none" ? 2 : 0, way);
  }
});

Deno.test("seals and disputes move with the metadata when the volume grows", () => {
  const it = new DamagedPair({ internalMetadata: true, extents: 3 });
  it.rot(0, 2000);
  it.operate("verify");
  for (const node of it.nodes) node.resize(5 * EXTENT_BYTES);
  it.pair.settle(3000);
  [it.failOver(), it.revive()];
  assert.deepEqual([covered(it), it.pair.superblock(0).annex!.damage.disputed], [[1, 1], [
    2000,
    1,
  ]]);
});

Deno.test("an extent leaves the activity log after five idle minutes, and is flushed first", () => {
  const it = new DamagedPair({ volatileCache: true });
  const value = it.write(3);
  for (let minute = 0; minute < 7; minute++) {
    if (minute < 5) assert.deepEqual(it.pair.logExtents(0), [0, 1]);
    it.write(2000);
    for (let step = 0; step < 300; step++) [it.pair.world.now += 190, it.pair.settle(10)];
  }
  assert.deepEqual(it.pair.logExtents(0), [1]);
  for (const { disk } of it.nodes) assert.equal(disk.stable.get(3), value);
  it.write(3);
  assert.deepEqual(it.pair.logExtents(0), [0, 1]);
});

Deno.test("a scheduled scrub that is cancelled does not begin again at once", () => {
  const it = new DamagedPair({ verify: { every: 8000, repair: false } });
  it.pair.world.filter = (_, message) => !isFrame(message, FrameKind.Sums);
  it.until("the scrub", () => it.nodes[0].report!.peers[0]!.verify !== undefined);
  it.pair.world.filter = () => true;
  assert.equal(it.operate("verify-cancel"), null);
  assert.equal(it.nodes[0].notes.filter(({ rule }) => rule === "verify-begin").length, 1);
  it.pair.world.setLink(false);
  it.until("the warning", () => it.nodes[0].report!.integrity!.overdue);
});

Deno.test("the default scrubs are monthly, and the first ones are spread over a month", () => {
  const NOW = 1000 * DAY;
  const inDays = (value: object, verify = {}) => {
    const due = nextScrubAt({
      hasPeer: true,
      wallClock: NOW,
      init: { verify: { every: null, ...verify } },
      superblock: { value: { scrubFrom: NOW, lineage: "a", volume: "data", ...value } },
    } as never);
    return due && Math.floor((due - NOW) / DAY);
  };
  const first = Array.from(
    { length: 60 },
    (_, i) => inDays({ volume: `v${i}`, verified: { at: 1 } })!,
  );
  assert.ok(new Set(first).size > 15 && first.every((days) => days >= 1 && days < 30), `${first}`);
  assert.equal(inDays({ verified: { at: NOW } }), 30);
  assert.equal(inDays({}, { never: true }), null);
  assert.ok(inDays({ verified: { at: 9 * NOW }, scrubFrom: 9 * NOW })! < 0, "the clock was wrong");
});
