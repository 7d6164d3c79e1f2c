/**
 * Reads from the page cache, for a thread that must keep running while the disk hangs.
 *
 * RWF_NOWAIT is not enough for that. Such a read still updates the access time, which can wait for
 * the journal. Before Linux 5.9 and since 6.12, it also starts readahead, which can wait for the
 * queue of the device.
 *
 * @module
 */
import { isCached, isCachedRange } from "../disk/files.ts";
import { libc } from "../libc.ts";
import { Message } from "./message.ts";

const F_GETFL = 3;
const F_SETFL = 4;
const O_NOATIME = 0o1000000;
const RWF_NOWAIT = 8;
/** With a larger readahead, examining the page cache takes longer than asking another thread. */
const MAX_READAHEAD = 4 << 20;

/**
 * Prepares a descriptor for {@linkcode CachedReader}. `readahead` is that of its device in bytes, or
 * NaN. Returns the readahead that a read must expect, or null if reads could wait for the disk.
 */
export function prepareCachedReads(
  fd: number,
  readahead: number,
  release = Deno.osRelease(),
): number | null {
  if (!isCached(fd)) return null;
  if (libc.fcntl(fd, F_SETFL, libc.fcntl(fd, F_GETFL, 0) | O_NOATIME) < 0) return null;
  const [major, minor = 0] = release.split(".").map((part) => parseInt(part));
  // The version of an enterprise kernel does not show which changes it contains.
  const isKnown = !/\.el\d/.test(release);
  if (isKnown && (major === 5 && minor >= 9 || major === 6 && minor < 12)) return 0;
  return readahead <= MAX_READAHEAD ? Math.max(1, readahead) : null;
}

/** Reads without starting any disk I/O. */
export class CachedReader {
  readonly #message = new Message();

  /** Returns whether the whole range was read. `readahead` is from {@linkcode prepareCachedReads}. */
  read(fd: number, readahead: number, address: number, length: number, position: number): boolean {
    // A read at the start of one readahead window requests the next, so both must be cached.
    const reach = length + 2 * Math.max(readahead, length);
    if (readahead > 0 && !isCachedRange(fd, position, reach)) return false;
    this.#message.set(0, address, length);
    return libc.preadv2(fd, this.#message.pieces, 1, position, RWF_NOWAIT) === length;
  }

  free(): void {
    this.#message.free();
  }
}
