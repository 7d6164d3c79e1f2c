/**
 * Splits large writes to the page cache, so that later small writes to the same range stay fast.
 *
 * @module
 */
import type { Descriptor } from "./descriptor.ts";
import { isCached, isCachedRange } from "../disk/files.ts";
import { libc, negErrno } from "../libc.ts";

/**
 * The size of the pieces in which uncached ranges are written. File systems store the data of one
 * call in a folio of up to 2 MiB, and ext4 visits every block of a folio when a part of it is
 * rewritten. A 4 KiB write therefore takes 20 µs after writes of 1 MiB, but only 2 µs after writes
 * of this size. A range that is already cached keeps its folios, so it is written in one call.
 */
const CACHED_PIECE = 32 * 1024;
/**
 * After a write has found its range cached, this number of further writes assume the same without
 * checking.
 */
const CACHED_WRITES = 32;
/** Writes synchronously. Returns the number of bytes written, or a negated errno if none were. */
export function writeNow(
  descriptor: Descriptor,
  address: number,
  length: number,
  position: number,
): number {
  const inPieces = length > CACHED_PIECE && !canWriteUnsplit(descriptor, position, length);
  const most = inPieces ? CACHED_PIECE : length;
  let done = 0;
  do {
    const piece = Math.min(length - done, most);
    const count = negErrno(libc.pwrite64(descriptor.fd, address + done, piece, position + done));
    if (count <= 0) return done > 0 ? done : count;
    done += count;
    if (count < piece) break;
  } while (done < length);
  return done;
}

/**
 * True if the write need not be split, because it bypasses the page cache or its range is probably
 * cached.
 */
function canWriteUnsplit(descriptor: Descriptor, position: number, length: number): boolean {
  if (!(descriptor.cached ??= isCached(descriptor.fd))) return true;
  if (descriptor.cachedWrites > 0) {
    descriptor.cachedWrites--;
    return true;
  }
  const holds = isCachedRange(descriptor.fd, position, length);
  if (holds) descriptor.cachedWrites = CACHED_WRITES;
  return holds;
}
