/** Tests reads from the page cache that must not touch the disk. */
import assert from "node:assert/strict";
import { readaheadOf } from "../../src/disk/block_device.ts";
import { closeDisk, dropPageCache, openDisk } from "../../src/os/disk/files.ts";
import { CachedReader, prepareCachedReads } from "../../src/os/io/cached_read.ts";
import { libc } from "../../src/os/libc.ts";
import { Slab } from "../../src/os/memory.ts";
import { testUnless } from "../needs.ts";
import { whyNoCachedReads, withFile } from "./cached_file.ts";

const BLOCK = 4096;
const SIZE = 32 << 20;

/** The bytes that this thread has requested from disks. */
function diskBytes(): number {
  return Number(/^read_bytes: (\d+)/m.exec(Deno.readTextFileSync("/proc/thread-self/io"))![1]);
}

testUnless(
  whyNoCachedReads(),
  "a cached read causes no readahead and keeps the access time",
  () =>
    withFile((path, fd) => {
      // Breaks when a hung disk can block a relay, whose group is then stopped by force.
      using cleanup = new DisposableStack();
      const reader = cleanup.adopt(new CachedReader(), (it) => it.free());
      const slab = cleanup.adopt(Slab.allocate(BLOCK), (it) => it.free());
      const readahead = prepareCachedReads(fd, readaheadOf(path))!;
      const read = (at: number) => reader.read(fd, readahead, slab.address, BLOCK, at);
      Deno.writeFileSync(path, new Uint8Array(SIZE).fill(7));
      Deno.utimeSync(path, 1, 2);
      assert.ok(read(BLOCK) && slab.bytes[BLOCK - 1] === 7 && !read(SIZE - 1));
      assert.equal(Deno.statSync(path).atime?.getTime(), 1000);

      dropPageCache(fd);
      // Sequential reads leave a page whose use triggers the next readahead.
      for (let at = 0; at < SIZE / 2; at += BLOCK) libc.pread64(fd, slab.address, BLOCK, at);
      const before = diskBytes();
      let hits = 0;
      for (let at = 0; at < SIZE; at += BLOCK) if (read(at)) hits++;
      assert.equal(diskBytes(), before);
      assert.ok(hits > 0 && hits < SIZE / BLOCK, `${hits} hits`);
    }),
);

testUnless(
  whyNoCachedReads(),
  "cached reads are refused if they could start disk I/O",
  () =>
    withFile((path, fd) => {
      const releases = ["5.4.0", "5.10.0-28", "6.1.0-18-amd64", "5.14.0-570.el9", "6.12.9", "7.0"];
      const results = (bytes: number) =>
        releases.map((each) => prepareCachedReads(fd, bytes, each));
      assert.deepEqual(results(BLOCK), [BLOCK, 0, 0, BLOCK, BLOCK, BLOCK]);
      assert.deepEqual(results(NaN), [null, 0, 0, null, null, null]);
      const direct = openDisk(path, { direct: true });
      const result = prepareCachedReads(direct, BLOCK);
      closeDisk(direct);
      assert.equal(result, null);
    }),
);
