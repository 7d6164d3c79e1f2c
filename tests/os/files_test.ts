import assert from "node:assert/strict";
import { syncDirectory, writeAt, writeFileAtomically } from "../../src/os/disk/durable_file.ts";
import {
  closeDisk,
  diskSize,
  dropPageCache,
  extentAt,
  findsHolesQuickly,
  holeEnd,
  isCachedRange,
  openDisk,
  sectorSize,
} from "../../src/os/disk/files.ts";

function withDirectory(run: (directory: string) => void | Promise<void>): () => Promise<void> {
  return async () => {
    const directory = Deno.makeTempDirSync();
    try {
      await run(directory);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  };
}

Deno.test(
  "a file is replaced whole, and a failed attempt leaves the old one",
  withDirectory((directory) => {
    const path = `${directory}/state`;
    writeFileAtomically(path, new TextEncoder().encode("one"));
    writeFileAtomically(path, new TextEncoder().encode("two"));
    assert.equal(Deno.readTextFileSync(path), "two");
    assert.equal(Deno.statSync(path).mode! & 0o777, 0o600);
    assert.deepEqual([...Deno.readDirSync(directory)].map((entry) => entry.name), ["state"]);
    Deno.mkdirSync(`${directory}/taken`);
    Deno.writeTextFileSync(`${directory}/taken/x`, "");
    assert.throws(() => writeFileAtomically(`${directory}/taken`, new Uint8Array(3)));
    assert.ok(!existsSync(`${directory}/taken.new`));
    assert.throws(() => syncDirectory(`${directory}/none`), { code: "ENOENT" });
  }),
);

function existsSync(path: string): boolean {
  try {
    Deno.lstatSync(path);
    return true;
  } catch {
    return false;
  }
}

Deno.test(
  "the size, sector size and holes of a sparse file are reported",
  withDirectory((directory) => {
    const path = `${directory}/disk`;
    assert.throws(() => openDisk(path), { message: new RegExp(`^open ${path}: ENOENT`) });
    Deno.writeFileSync(path, new Uint8Array(8192).fill(1));
    Deno.truncateSync(path, 2 ** 33);
    const fd = openDisk(path);
    try {
      assert.equal(diskSize(fd), 2 ** 33);
      assert.equal(sectorSize(fd), 4096);
      assert.deepEqual(extentAt(fd, 0, 2 ** 33), { hole: false, end: 8192 });
      assert.deepEqual(extentAt(fd, 0, 4096), { hole: false, end: 4096 });
      assert.deepEqual(extentAt(fd, 16384, 2 ** 33), { hole: true, end: 2 ** 33 });
    } finally {
      closeDisk(fd);
    }
    assert.throws(() => closeDisk(fd), { code: "EBADF" });
  }),
);

// Breaks when a backup takes unflushed data, or the missing end of a truncated disk, for zeroes.
Deno.test(
  "a hole ends at unflushed data and at the end of the file",
  withDirectory((directory) => {
    using file = Deno.createSync(`${directory}/file`);
    file.truncateSync(32 << 20);
    writeAt(file, 8 << 20, Uint8Array.of(1));
    const fd = openDisk(`${directory}/file`);
    const ends = [0, 8, 16, 40].map((mib) => holeEnd(fd, mib << 20) / 2 ** 20);
    closeDisk(fd);
    assert.deepEqual(ends, [8, 8, 32, 40]);
  }),
);

// Breaks when a backup stalls a volume on ZFS or NFS, or believes the holes of an unknown file system.
Deno.test(
  "only known file systems are asked for the holes of a busy file",
  withDirectory((directory) => {
    const answers = [directory, "/proc/version"].map((path) => {
      const fd = openDisk(path, { readOnly: true });
      const answer = findsHolesQuickly(fd);
      closeDisk(fd);
      return answer;
    });
    assert.deepEqual([...answers, findsHolesQuickly(-1)], [true, false, false]);
  }),
);

Deno.test(
  "isCachedRange is true only for a range that is entirely in the page cache",
  withDirectory((directory) => {
    const path = `${directory}/file`;
    Deno.writeFileSync(path, new Uint8Array(100_000));
    Deno.truncateSync(path, 5 * 2 ** 30);
    const fd = openDisk(path);
    const [major, minor] = Deno.osRelease().split(".").map(Number) as [number, number];
    const isTold = major > 6 || major === 6 && minor >= 5;
    assert.equal(isCachedRange(fd, 1000, 90_000), isTold);
    assert.equal(isCachedRange(fd, 90_000, 90_000), false);
    assert.equal(isCachedRange(fd, 2 ** 32 + 1000, 90_000), false);
    dropPageCache(fd);
    assert.equal(isCachedRange(fd, 1000, 90_000), false);
    closeDisk(fd);
  }),
);
