/** Tests that corrupted, truncated or foreign metadata is never trusted. */
import assert from "node:assert/strict";
import { DirtyBitmap } from "../../src/volume/disk/bitmap.ts";
import { formatMetadata, readMetadata } from "../../src/volume/disk/format.ts";
import {
  BITMAP_PAGE_BLOCKS,
  geometry,
  internalMetadataOffset,
  LOG_OFFSET,
  logTransactionOffset,
  META_PAGE_BYTES,
  SUPERBLOCK_OFFSETS,
} from "../../src/volume/disk/layout.ts";
import {
  encodeTransaction,
  LOG_EMPTY,
  type LogContent,
  readLog,
} from "../../src/volume/disk/log_format.ts";
import { encodeSuperblock } from "../../src/volume/disk/superblock.ts";
import { consumeRegion } from "../../src/disk/bitmap_pages.ts";
import { readRegionAt } from "../../src/disk/metadata_reader.ts";
import { FULL } from "../size.ts";

const SIZE = 128 * 1024 * 1024;
const EXPECTED = { volume: "data", size: SIZE };
const LAYOUT = geometry(SIZE, 32);
const INIT = {
  volume: "data",
  size: SIZE,
  alExtents: 32,
  replicaId: "0123456789abcdef",
  storage: "5",
  generation: "feedface",
  blank: "no",
  bootId: "b",
} as const;

/** Builds the metadata region of a Primary that was killed with writes in progress. */
function region(transactions: number): { bytes: Uint8Array; extents: number[] } {
  const bytes = new Uint8Array(LAYOUT.bytes);
  for (const chunk of formatMetadata(INIT)) bytes.set(chunk.bytes, chunk.offset);
  const table = new Int32Array(32).fill(LOG_EMPTY);
  const page = new Uint8Array(META_PAGE_BYTES);
  for (let i = 0; i < transactions; i++) {
    table[i % 32] = i % LAYOUT.extents;
    encodeTransaction(LAYOUT, LAYOUT.logRing + i, table, [i % 32], page);
    bytes.set(page, logTransactionOffset(LAYOUT, LAYOUT.logRing + i));
  }
  const bitmap = new DirtyBitmap(LAYOUT, 0);
  bitmap.set(31_000, 17);
  bitmap.encodePage(0, page);
  bytes.set(page, bitmap.pageOffset(0));
  return {
    bytes,
    extents: [...new Set([...table].filter((one) => one >= 0))].sort((a, b) => a - b),
  };
}

/** Flips each bit of the bytes `[from, to)` in turn, and calls `look` while it is flipped. */
function eachFlip(bytes: Uint8Array, from: number, to: number, look: (bit: number) => void): void {
  for (let at = from; at < to; at++) {
    for (let bit = 0; bit < 8; bit++) {
      bytes[at]! ^= 1 << bit;
      look(8 * at + bit);
      bytes[at]! ^= 1 << bit;
    }
  }
}

Deno.test("after any bit flip in one copy of the superblock, the other copy is used", () => {
  const { bytes } = region(5);
  const good = readMetadata(bytes, EXPECTED).superblock;
  for (const offset of SUPERBLOCK_OFFSETS) {
    const head = bytes.subarray(0, LOG_OFFSET);
    eachFlip(head, offset, offset + META_PAGE_BYTES, (bit) => {
      const found = readMetadata(bytes, EXPECTED);
      assert.deepEqual(found.superblock, good, `bit ${bit}`);
      assert.deepEqual(found.damage, []);
    });
  }
});

Deno.test("a bit flip in both copies of the superblock is refused with instructions", () => {
  const { bytes } = region(0);
  const [first, second] = SUPERBLOCK_OFFSETS;
  eachFlip(bytes, first, first + META_PAGE_BYTES, (bit) => {
    const at = second + (bit >>> 3);
    bytes[at]! ^= 1 << (bit & 7);
    assert.throws(
      () => readMetadata(bytes, EXPECTED),
      /bascule volume create|Install the version that wrote the metadata/,
      `bit ${bit}`,
    );
    bytes[at]! ^= 1 << (bit & 7);
  });
});

Deno.test("no bit flip in the activity log makes it silently lose an extent", () => {
  // Vary the position and the sequence number of the newest transaction in the ring.
  for (const transactions of [3, 8, 9, 16, 40]) {
    const { bytes, extents } = region(transactions);
    const from = LAYOUT.logRing;
    const end = LOG_OFFSET + LAYOUT.logRing * META_PAGE_BYTES;
    const covers = ({ damage, extents: found }: LogContent) =>
      damage !== null || extents.every((one) => found.includes(one));
    assert.deepEqual(readLog(LAYOUT, bytes, from), {
      sequence: from + transactions - 1,
      extents,
      damage: null,
    });
    // Flip every bit at the start of each sector, but only a sample of the rest, which only the
    // checksum covers.
    eachFlip(bytes, LOG_OFFSET, end, (bit) => {
      const inSector = (bit >>> 3) % 512;
      if (inSector >= 48 && !(FULL && transactions === 9) && bit % 61 !== 0) return;
      assert.ok(covers(readLog(LAYOUT, bytes, from)), `bit ${bit} after ${transactions}`);
    });
  }
});

Deno.test("any bit flip in a bitmap page makes the whole page dirty", () => {
  const { bytes } = region(0);
  const page = bytes.subarray(LAYOUT.bitmapOffset, LAYOUT.bitmapOffset + META_PAGE_BYTES);
  eachFlip(page, 0, META_PAGE_BYTES, (bit) => {
    const bitmap = new DirtyBitmap(LAYOUT, 0);
    assert.equal(bitmap.loadPage(0, page), false, `bit ${bit}`);
    for (const block of [0, 31_000, 31_016]) assert.ok(bitmap.has(block), `bit ${bit}`);
  });
});

Deno.test("a metadata region that is truncated anywhere is refused with instructions", () => {
  const { bytes } = region(9);
  for (let length = 0; length < bytes.length; length++) {
    // Only lengths near a sector boundary can behave differently.
    if (length % 512 > 1 && length % 512 < 511) continue;
    assert.throws(
      () => readMetadata(bytes.subarray(0, length), EXPECTED),
      /volume data: .*(bascule volume create|metadata is truncated.*(Restore|correct disk))/,
      `${length} bytes`,
    );
  }
});

Deno.test("metadata that is zeroed from any offset on is refused, or loses no dirty block", () => {
  const { bytes } = region(9);
  for (let from = 0; from < bytes.length; from += 512) {
    const cut = bytes.slice();
    cut.fill(0, from);
    if (from <= 512 * Math.floor(SUPERBLOCK_OFFSETS[0] / 512)) {
      assert.throws(() => readMetadata(cut, EXPECTED), /holds no metadata.*bascule volume create/);
      continue;
    }
    if (from < 512) continue;
    const found = readMetadata(cut, EXPECTED);
    const logged = from < LOG_OFFSET + LAYOUT.logRing * META_PAGE_BYTES;
    if (logged && cut.subarray(LOG_OFFSET).some((byte, i) => byte !== bytes[LOG_OFFSET + i])) {
      assert.equal(found.bitmaps[0]!.count, LAYOUT.blocks, `from ${from}`);
    } else {
      assert.ok(found.bitmaps[0]!.has(31_000), `from ${from}`);
    }
  }
});

Deno.test("metadata with the wrong volume name, log size or layout version is refused", () => {
  const { bytes } = region(0);
  const { superblock } = readMetadata(bytes, EXPECTED);
  const as = (change: Partial<typeof superblock>) => {
    const other = bytes.slice();
    const page = encodeSuperblock({ ...superblock, ...change }, 2);
    for (const at of SUPERBLOCK_OFFSETS) other.set(page, at);
    return () => readMetadata(other, EXPECTED);
  };
  assert.throws(as({ volume: "mail" }), /a replica of volume mail\. Correct disk/);
  assert.throws(as({ alExtents: 65_536 }), /metadata is truncated/);
  const newer = bytes.slice();
  for (const at of SUPERBLOCK_OFFSETS) newer[at + 11] = 7;
  assert.throws(
    () => readMetadata(newer, EXPECTED),
    /version 7, but this version of bascule reads/,
  );
  assert.equal(internalMetadataOffset(SIZE), SIZE);
});

/** Opens a region like an agent, from a disk on which the sectors at these offsets are unreadable. */
function readAround(bytes: Uint8Array, bad: readonly number[], layout = LAYOUT) {
  const stored = readRegionAt("disk", 0, layout, (_path, from, length) => {
    if (bad.some((at) => at >= from && at < from + length)) throw new Error("medium error");
    return bytes.slice(from, from + length);
  });
  assert.equal(stored.unreadablePages, bad.length);
  const { metadata, bitmaps } = structuredClone(stored);
  const expected = { ...EXPECTED, size: layout.size };
  return consumeRegion(metadata, bitmaps, (region) => readMetadata(region, expected));
}

// Breaks when the pages that share their bits in memory lose a dirty block, a stamp or a damage.
Deno.test("a region that is read in several pieces keeps every page", () => {
  const layout = geometry(70 * 2 ** 30, 32);
  const bytes = new Uint8Array(layout.bytes);
  for (const chunk of formatMetadata({ ...INIT, size: layout.size })) {
    bytes.set(chunk.bytes, chunk.offset);
  }
  const bitmap = new DirtyBitmap(layout, 0);
  bitmap.set(250 * BITMAP_PAGE_BLOCKS + 9, 10 * BITMAP_PAGE_BLOCKS);
  bitmap.set(layout.blocks - 1, 1);
  bitmap.stamps.set(12_345, 77);
  for (let page; (page = bitmap.takeChangedPage()) >= 0;) {
    bitmap.encodePage(page, bytes.subarray(bitmap.pageOffset(page)));
  }
  bytes[bitmap.pageOffset(3) + 2000] = 1;
  const { bitmaps: [found], damage } = readAround(bytes, [bitmap.pageOffset(512)], layout);
  assert.deepEqual(damage, ["bitmap page 3 of peer 0", "bitmap page 512 of peer 0"]);
  assert.equal(found!.count, bitmap.count + 2 * BITMAP_PAGE_BLOCKS);
  assert.equal(found!.next(4 * BITMAP_PAGE_BLOCKS), bitmap.next(0));
  assert.ok(found!.has(layout.blocks - 1));
  assert.equal(found!.stamps.of(12_345), 77);
  const scattered = Array.from({ length: 9 }, (_, i) => bitmap.pageOffset(60 * i));
  assert.throws(() => readAround(bytes, scattered, layout), /medium error/);
  for (const length of [LOG_OFFSET + 1, layout.bitmapOffset, bitmap.pageOffset(256), -1]) {
    assert.throws(() => readAround(bytes.subarray(0, length), [], layout), /truncated/);
  }
});

// Breaks when one sector keeps a replica closed, or when a lost transaction passes for a torn one.
Deno.test("an unreadable sector in any page loses no superblock, extent or dirty block", () => {
  for (const transactions of [1, 3, 8, 9]) {
    const { bytes, extents } = region(transactions);
    const { superblock } = readMetadata(bytes, EXPECTED);
    for (let at = 0; at < bytes.length; at += META_PAGE_BYTES) {
      const found = readAround(bytes, [at]);
      const dirty = found.bitmaps[0]!;
      assert.deepEqual(found.superblock, superblock);
      assert.ok(dirty.has(31_000), `offset ${at}`);
      if (dirty.count < LAYOUT.blocks) assert.deepEqual(found.logExtents, extents, `offset ${at}`);
    }
  }
});

Deno.test("a disk with no readable superblock or with many unreadable pages reports its error", () => {
  const { bytes } = region(3);
  assert.throws(() => readAround(bytes, SUPERBLOCK_OFFSETS), /medium error/);
  const many = Array.from({ length: 9 }, (_, page) => (1 + page) * META_PAGE_BYTES);
  assert.throws(() => readAround(bytes, many), /medium error/);
  assert.throws(() => readAround(bytes.subarray(0, -1), [0]), /truncated/);
});
