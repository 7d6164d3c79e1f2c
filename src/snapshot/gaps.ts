/**
 * A *gap* is a block of a preserved chunk that no replica could supply. It holds a fixed pattern, and
 * the entry of its slot has an inverted checksum. A program that does not know gaps therefore drops
 * the snapshot instead of returning the pattern, and a client's data in other slots is never
 * mistaken for a gap.
 */
import type { LayerPort } from "../volume/layer_types.ts";
import { CHUNK_BYTES, PAGE_BYTES } from "./format.ts";
import type { Medium, Steps } from "./medium.ts";
import { diskResponds } from "./outage.ts";

/** The content of a gap. */
const GAP: Uint8Array = new TextEncoder().encode("BSCNOBLK".repeat(PAGE_BYTES / 8));

/** Whether a gap lies between two offsets in a chunk that is known to have gaps. */
export function hasGapIn(chunk: Uint8Array, from: number, end: number): boolean {
  for (let at = 0; at < Math.min(end, CHUNK_BYTES); at += PAGE_BYTES) {
    if (at + PAGE_BYTES > from && GAP.every((byte, i) => chunk[at + i] === byte)) return true;
  }
  return false;
}

/** The sources of the blocks of a chunk. */
export interface SalvageHost {
  readonly port: LayerPort;
  /** See `Lending.borrow`. */
  borrow(ids: readonly string[], offset: number, done: (data: Uint8Array | null) => void): void;
}

/** A chunk that must be preserved although it has unreadable or void blocks. */
export interface Salvage {
  readonly chunk: number;
  readonly buffer: number;
  /** No snapshot includes a byte from this offset on. */
  readonly extent: number;
  /** The snapshots that share the chunk. */
  readonly ids: readonly string[];
}

/**
 * Reads a chunk block by block, and borrows the unreadable blocks. Returns the offset of the first
 * gap, or -1.
 */
export function* salvaging(
  host: SalvageHost,
  medium: Medium,
  { chunk, buffer, extent, ids }: Salvage,
): Steps<number> {
  const start = chunk * CHUNK_BYTES;
  let gap = -1;
  host.port.heal(chunk);
  for (let at = start; at < Math.min(start + CHUNK_BYTES, extent); at += PAGE_BYTES) {
    let isMissing = host.port.damageIn(at, PAGE_BYTES) === "void";
    yield medium.readChunk(chunk, at, at + PAGE_BYTES, buffer, () => isMissing = true, true);
    const damage = host.port.damageIn(at, PAGE_BYTES);
    if (!isMissing && damage !== "void") continue;
    let block = GAP;
    if (damage === null) {
      yield (next) =>
        host.borrow(ids, at, (data) => {
          block = data ?? GAP;
          next();
        });
    }
    medium.buffer(buffer).set(block, at - start);
    if (block !== GAP || gap >= 0) continue;
    gap = at;
    yield diskResponds(host.port);
  }
  return gap;
}
