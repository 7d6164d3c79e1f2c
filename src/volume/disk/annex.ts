/**
 * The annex is the page that follows a copy of the superblock. It exists only on a replica that has
 * met damage, and counts only if the superblock has its checksum.
 *
 * ```
 * offset size
 *  0    32   the four numbers of `DiskErrors`, as doubles
 * 32     2   l: lost blocks
 * 34     2   d: disputed ranges
 * 36     1   1 if further blocks are disputed
 * 38     2   m: mismatched ranges
 * 40    5l   a block (4 bytes) and its `Copies`
 *       8d   the first and the last block of a disputed range
 *       8m   the same for a mismatched range
 * ```
 */
import { type Damage, DAMAGE_LIMITS } from "../../wire/integrity_frames.ts";
import { ShapeError } from "../../wire/shape.ts";
import type { DiskErrors } from "../integrity_types.ts";
import { META_PAGE_BYTES } from "./layout.ts";

/** The content of the annex. */
export interface Annex {
  readonly damage: Damage;
  readonly errors: DiskErrors;
}

const LISTS_AT = 40;

export function encodeAnnex({ damage, errors }: Annex): Uint8Array {
  const { lost, disputed, unlisted, mismatched = [] } = damage;
  const view = new DataView(new ArrayBuffer(META_PAGE_BYTES));
  [errors.readErrors, errors.corruptBlocks, errors.repairedBlocks, errors.lastErrorAt]
    .forEach((value, i) => view.setFloat64(8 * i, value));
  view.setUint16(32, lost.length / 2);
  view.setUint16(34, disputed.length / 2);
  view.setUint8(36, unlisted ? 1 : 0);
  view.setUint16(38, mismatched.length / 2);
  let at = LISTS_AT;
  for (let i = 0; i < lost.length; i += 2, at += 5) {
    view.setUint32(at, lost[i]!);
    view.setUint8(at + 4, lost[i + 1]!);
  }
  const ranges = [...disputed, ...mismatched];
  for (let i = 0; i < ranges.length; i += 2, at += 8) {
    view.setUint32(at, ranges[i]!);
    view.setUint32(at + 4, ranges[i]! + ranges[i + 1]! - 1);
  }
  return new Uint8Array(view.buffer);
}

/** Decodes a page whose checksum has been verified. Throws a `ShapeError` if a list is too long. */
export function decodeAnnex(page: Uint8Array): Annex {
  const view = new DataView(page.buffer, page.byteOffset, META_PAGE_BYTES);
  const countAt = (offset: number, list: keyof typeof DAMAGE_LIMITS) => {
    if (view.getUint16(offset) <= DAMAGE_LIMITS[list]) return view.getUint16(offset);
    throw new ShapeError("the annex lists too many blocks");
  };
  const [lost, disputed, mismatched]: [number[], number[], number[]] = [[], [], []];
  let at = LISTS_AT;
  for (let left = countAt(32, "lost"); left > 0; left--, at += 5) {
    lost.push(view.getUint32(at), view.getUint8(at + 4));
  }
  const readRanges = (into: number[], ranges: number) => {
    for (let left = ranges; left > 0; left--, at += 8) {
      into.push(view.getUint32(at), view.getUint32(at + 4) - view.getUint32(at) + 1);
    }
  };
  readRanges(disputed, countAt(34, "disputed"));
  readRanges(mismatched, countAt(38, "mismatched"));
  const unlisted = view.getUint8(36) === 1;
  return {
    damage: { lost, disputed, unlisted, ...(mismatched.length > 0 && { mismatched }) },
    errors: {
      readErrors: view.getFloat64(0),
      corruptBlocks: view.getFloat64(8),
      repairedBlocks: view.getFloat64(16),
      lastErrorAt: view.getFloat64(24),
    },
  };
}
