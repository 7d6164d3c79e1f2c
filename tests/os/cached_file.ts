/** Temporary files for the tests of reads from the page cache. */
import { readaheadOf } from "../../src/disk/block_device.ts";
import { closeDisk, dirtyBytes, isCachedRange, openDisk } from "../../src/os/disk/files.ts";

/** Calls `use` with an empty file and its descriptor. */
export function withFile<Result>(use: (path: string, fd: number) => Result): Result {
  using cleanup = new DisposableStack();
  const path = cleanup.adopt(Deno.makeTempFileSync(), (it) => Deno.removeSync(it));
  return use(path, cleanup.adopt(openDisk(path), closeDisk));
}

/** The bytes among the first `length` of a file that have not reached the disk. */
export function dirtyBytesOf(path: string, length: number): number | null {
  using cleanup = new DisposableStack();
  return dirtyBytes(cleanup.adopt(openDisk(path), closeDisk), 0, length);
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
