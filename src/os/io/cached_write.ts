/**
 * Splits large writes to the page cache, so that later small writes to the same range stay fast.
 *
 * @module
 */
import type { Descriptor } from "./descriptor.ts";
import { isCached, isCachedRange } from "../disk/files.ts";
import { libc, negErrno } from "../libc.ts";

/**
 * Writes go to the page cache in pieces of so many bytes. File systems keep what one call brings in one
 * folio of up to 2 MiB, and ext4 looks at every block of a folio whenever a part of it is written again:
 * after writes of 1 MiB one of 4 KiB takes 20 µs there, after these pieces 2. What is in the page cache
 * already stays as it is, and is written to in one call.
 */
const CACHED_PIECE = 32 * 1024;
/** Who writes to what the page cache holds probably goes on so: it is asked again after so many writes. */
const CACHED_WRITES = 32;
/** Write to the page cache, or past it: bytes that were taken, or a negated errno if none were. */
export function writeNow(
  descriptor: Descriptor,
  address: number,
  length: number,
  position: number,
): number {
  const inPieces = length > CACHED_PIECE && !takesWhole(descriptor, position, length);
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

/** Does a write change the page cache's folios no more? */
function takesWhole(descriptor: Descriptor, position: number, length: number): boolean {
  if (!(descriptor.cached ??= isCached(descriptor.fd))) return true;
  if (descriptor.cachedWrites > 0) {
    descriptor.cachedWrites--;
    return true;
  }
  const holds = isCachedRange(descriptor.fd, position, length);
  if (holds) descriptor.cachedWrites = CACHED_WRITES;
  return holds;
}
