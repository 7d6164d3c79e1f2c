/** Temporary files for the tests of reads from the page cache. */
import { readaheadOf } from "../../src/disk/block_device.ts";
import { closeDisk, isCachedRange, openDisk } from "../../src/os/disk/files.ts";
import { check, libc } from "../../src/os/libc.ts";

/** Calls `use` with an empty file and its descriptor. */
export function withFile<Result>(use: (path: string, fd: number) => Result): Result {
  using cleanup = new DisposableStack();
  const path = cleanup.adopt(Deno.makeTempFileSync(), (it) => Deno.removeSync(it));
  return use(path, cleanup.adopt(openDisk(path), closeDisk));
}

/** The number of pages of a range that are cached and not yet written. A length of 0 means all. */
export function dirtyPages(path: string, position = 0, length = 0): number {
  using cleanup = new DisposableStack();
  const fd = cleanup.adopt(openDisk(path), closeDisk);
  const range = BigUint64Array.of(BigInt(position), BigInt(length));
  const state = new BigUint64Array(5);
  check(libc.cachestat(451, fd, range, state, 0), "cachestat", path);
  return Number(state[1]! + state[2]!);
}

/** The reason to skip a test that needs cached reads of temporary files, if there is one. */
export function whyNoCachedReads(): string | undefined {
  return withFile((path, fd) => {
    Deno.writeFileSync(path, new Uint8Array(1));
    return isCachedRange(fd, 0, 1) && readaheadOf(path) <= 4 << 20
      ? undefined
      : "needs Linux 6.5 and TMPDIR on a disk with a readahead of at most 4 MiB";
  });
}
