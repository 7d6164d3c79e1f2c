import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ERRNO } from "../../src/os/errno.ts";
import { openDisk } from "../../src/os/disk/files.ts";
import { libc } from "../../src/os/libc.ts";
import { Slab } from "../../src/os/memory.ts";
import { ENGINES, Harness, testBoth } from "./harness.ts";

function withFile(run: (fd: number, path: string) => void): void {
  const path = Deno.makeTempFileSync();
  const fd = openDisk(path);
  try {
    run(fd, path);
  } finally {
    libc.close(fd);
    Deno.removeSync(path);
  }
}

testBoth(
  "written data is read back, and a read is short only at the end of the file",
  (h) =>
    withFile((fd, path) => {
      const slab = h.slab(16384);
      for (let i = 0; i < 8192; i++) slab.bytes[i] = i % 251;
      assert.equal(h.do((tag) => h.engine.write(fd, slab, 0, 8192, 4096, false, tag)), 8192);
      assert.equal(h.do((tag) => h.engine.flush(fd, tag)), 0);
      const file = Deno.readFileSync(path);
      assert.equal(file.length, 12288);
      assert.deepEqual(file.subarray(4096), slab.bytes.slice(0, 8192));
      assert.equal(h.do((tag) => h.engine.read(fd, slab, 8192, 8192, 8192, tag)), 4096);
      assert.deepEqual(slab.bytes.slice(8192, 12288), slab.bytes.slice(4096, 8192));
      assert.equal(h.do((tag) => h.engine.read(fd, slab, 0, 512, 12288, tag)), 0);
    }),
);

testBoth(
  "a large write that is split into pieces is stored completely",
  (h) =>
    withFile((fd, path) => {
      for (const length of [100_001, 2_000_003]) {
        const slab = h.slab(length);
        for (let i = 0; i < length; i++) slab.bytes[i] = (i * 7919) >> 8;
        assert.equal(h.do((tag) => h.engine.write(fd, slab, 0, length, 513, false, tag)), length);
        const written = Deno.readFileSync(path).subarray(513);
        assert.ok(Buffer.compare(written, slab.bytes.subarray(0, length)) === 0);
      }
    }),
);

testBoth(
  "the flush of a range succeeds, and keeps no hold on the file",
  (h) =>
    withFile((fd, path) => {
      const slab = h.slab(16384);
      assert.equal(h.do((tag) => h.engine.write(fd, slab, 0, 16384, 0, false, tag)), 16384);
      assert.equal(h.do((tag) => h.engine.flushRange(fd, 0, 8192, tag)), 0);
      assert.ok(!Deno.readTextFileSync("/proc/self/maps").includes(path));
    }),
);

// Breaks when a closed file still receives writes, or its number is released while one is running.
testBoth(
  "a file is closed after its durable writes, of which the cancelled ones have no effect",
  (h) => {
    const path = Deno.makeTempFileSync();
    try {
      const [fd, slab] = [openDisk(path), h.slab(4096)];
      slab.bytes.fill(1);
      const tags = Array.from(
        { length: 20 },
        (_, i) => h.start((tag) => h.engine.write(fd, slab, 0, 4096, i * 4096, true, tag)),
      );
      h.engine.wait(0, h.onDone);
      h.engine.close(fd);
      const results = h.collect(...tags);
      const file = Deno.readFileSync(path);
      assert.deepEqual(results, tags.map((_, i) => file[i * 4096] === 1 ? 4096 : -ERRNO.ECANCELED));
      assert.equal(libc.fdatasync(fd), -1);
    } finally {
      Deno.removeSync(path);
    }
  },
);

testBoth("file offsets above 4 GiB are not truncated", (h) =>
  withFile((fd, path) => {
    const slab = h.slab(4096);
    const position = 5 * 2 ** 40 + 4096 * 3;
    slab.bytes.fill(7, 0, 512);
    const write = h.do((tag) => h.engine.write(fd, slab, 0, 512, position, true, tag));
    if (write === -ERRNO.EFBIG) {
      // This file system has a lower size limit. Use a smaller offset that still exceeds 32 bits.
      const lower = 2 ** 33 + 4096;
      assert.equal(h.do((tag) => h.engine.write(fd, slab, 0, 512, lower, true, tag)), 512);
      assert.equal(Deno.statSync(path).size, lower + 512);
      return;
    }
    assert.equal(write, 512);
    assert.equal(Deno.statSync(path).size, position + 512);
    assert.equal(h.do((tag) => h.engine.read(fd, slab, 512, 512, position, tag)), 512);
    assert.ok(slab.bytes.subarray(512, 1024).every((byte) => byte === 7));
    assert.equal(h.do((tag) => h.engine.discard(fd, 4096, 2 ** 41, tag)), 0);
  }));

testBoth("a slab's memory can be used for direct I/O", (h) =>
  withFile((plain, path) => {
    const slab = h.slab(16384);
    slab.bytes.fill(5, 0, 8192);
    assert.equal(h.do((tag) => h.engine.write(plain, slab, 0, 8192, 0, true, tag)), 8192);
    const fd = openDisk(path, { direct: true });
    try {
      assert.equal(h.do((tag) => h.engine.read(fd, slab, 8192, 4096, 4096, tag)), 4096);
      assert.ok(slab.bytes.subarray(8192, 12288).every((byte) => byte === 5));
      assert.equal(h.do((tag) => h.engine.write(fd, slab, 12288, 4096, 0, true, tag)), 4096);
      assert.ok(Deno.readFileSync(path).subarray(0, 4096).every((byte) => byte === 0));
    } finally {
      libc.close(fd);
    }
  }));

testBoth(
  "discard and zero clear their range without changing the file's size",
  (h) =>
    withFile((fd, path) => {
      const slab = h.slab(65536);
      slab.bytes.fill(1);
      assert.equal(h.do((tag) => h.engine.write(fd, slab, 0, 65536, 0, true, tag)), 65536);
      assert.equal(h.do((tag) => h.engine.discard(fd, 4096, 4096, tag)), 0);
      const kept = h.do((tag) => h.engine.zero(fd, 16384, 4096, true, tag));
      // FALLOC_FL_ZERO_RANGE is optional (tmpfs has none); the caller then writes zeroes.
      assert.ok(kept === 0 || kept === -ERRNO.EOPNOTSUPP);
      assert.equal(h.do((tag) => h.engine.zero(fd, 32768, 8192, false, tag)), 0);
      const file = Deno.readFileSync(path);
      assert.equal(file.length, 65536);
      for (let page = 0; page < 16; page++) {
        const zero = page === 1 || (page === 4 && kept === 0) || page === 8 || page === 9;
        assert.ok(
          file.subarray(page * 4096, page * 4096 + 4096).every((b) => b === (zero ? 0 : 1)),
        );
      }
    }),
);

testBoth("a failed operation reports a negated errno as its result", (h) => {
  const slab = h.slab(4096);
  const path = Deno.makeTempFileSync();
  const fd = openDisk(path, { readOnly: true });
  try {
    assert.equal(h.do((tag) => h.engine.write(fd, slab, 0, 16, 0, false, tag)), -ERRNO.EBADF);
    assert.equal(h.do((tag) => h.engine.write(fd, slab, 0, 16, 0, true, tag)), -ERRNO.EBADF);
    assert.equal(h.do((tag) => h.engine.discard(fd, 0, 16, tag)), -ERRNO.EBADF);
  } finally {
    libc.close(fd);
    Deno.removeSync(path);
  }
  assert.equal(h.do((tag) => h.engine.read(4000, slab, 0, 16, 0, tag)), -ERRNO.EBADF);
});

testBoth("arguments that would corrupt memory are refused", (h) => {
  const slab = h.slab(4096);
  assert.throws(() => h.engine.read(0, slab, 1, slab.length, 0, 1), RangeError);
  assert.throws(() => h.engine.read(0, slab, -1, 4, 0, 1), RangeError);
  assert.throws(() => h.engine.read(0, slab, 0, 4, -4, 1), RangeError);
  assert.throws(() => h.engine.read(0, slab, 0, 4, 0, -1), RangeError);
  assert.throws(() => h.engine.read(0, slab, 0, 4, 0, 2 ** 31), RangeError);
  assert.throws(() => h.engine.read(-1, slab, 0, 4, 0, 1), RangeError);
  assert.throws(() => h.engine.recv(0, slab, 0, 0, 1), RangeError);
  assert.equal(h.engine.pending, 0);
  const freed = Slab.allocate(1);
  freed.free();
  assert.throws(() => h.engine.read(0, freed, 0, 1, 0, 1), RangeError);
});

for (const [name, create] of ENGINES) {
  Deno.test(`${name}: many more operations than ring entries all finish, once each`, () => {
    const h = new Harness(create(8));
    try {
      withFile((fd) => {
        const slab = h.slab(600 * 512);
        for (let i = 0; i < 600; i++) slab.bytes.fill(i % 256, i * 512, i * 512 + 512);
        const writes = Array.from(
          { length: 600 },
          (_, i) => h.start((tag) => h.engine.write(fd, slab, i * 512, 512, i * 512, false, tag)),
        );
        assert.equal(h.engine.pending, 600);
        assert.ok(h.collect(...writes).every((result) => result === 512));
        slab.bytes.fill(0);
        const reads = Array.from(
          { length: 600 },
          (_, i) => h.start((tag) => h.engine.read(fd, slab, i * 512, 512, i * 512, tag)),
        );
        assert.ok(h.collect(...reads).every((result) => result === 512));
        for (let i = 0; i < 600; i++) assert.equal(slab.bytes[i * 512 + 511], i % 256);
        assert.equal(h.engine.pending, 0);
      });
    } finally {
      h.end();
    }
  });
}

for (const [name, create] of ENGINES) {
  Deno.test(`${name}: concurrent large writes each complete in full or report an error`, () => {
    const h = new Harness(create(8));
    try {
      withFile((fd, path) => {
        const lengths = [1 << 20, 65_536, 131_073, 300_000, 1000, 1 << 20];
        const total = lengths.reduce((sum, length) => sum + length);
        const slab = h.slab(total);
        for (let i = 0; i < total; i++) slab.bytes[i] = (i * 7919) >> 8;
        const write = (fd: number) => {
          let at = 0;
          return h.collect(...lengths.map((length) => {
            const from = at;
            at += length;
            return h.start((tag) => h.engine.write(fd, slab, from, length, from, false, tag));
          }));
        };
        assert.deepEqual(write(fd), lengths);
        assert.ok(Buffer.compare(Deno.readFileSync(path), slab.bytes.subarray(0, total)) === 0);
        const readOnly = openDisk(path, { readOnly: true });
        assert.deepEqual(write(readOnly), lengths.map(() => -ERRNO.EBADF));
        libc.close(readOnly);
      });
    } finally {
      h.end();
    }
  });
}

testBoth("large writes to a pipe that is not read do not block the engine's shutdown", (h) => {
  const directory = Deno.makeTempDirSync();
  try {
    const path = `${directory}/fifo`;
    assert.ok(new Deno.Command("mkfifo", { args: [path] }).outputSync().success);
    const fifo = openDisk(path);
    const slab = h.slab(1 << 20);
    for (let i = 0; i < 2; i++) {
      h.start((tag) => h.engine.write(fifo, slab, 0, 1 << 20, 0, false, tag));
    }
    h.engine.wait(20, h.onDone);
    // The harness fails if anything is stuck.
    h.engine.close(fifo);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

testBoth("an exception from the callback loses no other result", (h) =>
  withFile((fd) => {
    const slab = h.slab(4096);
    const tags = [1, 2, 3, 4].map(() =>
      h.start((tag) => h.engine.write(fd, slab, 0, 512, 0, false, tag))
    );
    const seen: number[] = [];
    let thrown = 0;
    for (let i = 0; i < 50 && seen.length < 4; i++) {
      try {
        h.engine.wait(100, (tag, result) => {
          seen.push(tag);
          h.onDone(tag, result);
          throw new Error("from the callback");
        });
      } catch {
        thrown++;
      }
    }
    assert.deepEqual(seen.toSorted(), tags);
    assert.equal(thrown, 4);
  }));

testBoth(
  "wait returns after its timeout, and throws if called from its own callback",
  (h) =>
    withFile((fd) => {
      // A few waits may be interrupted early, for example by the kernel's notification that a ring
      // was closed.
      const start = performance.now();
      let waits = 0;
      for (; performance.now() - start < 29; waits++) {
        assert.equal(h.engine.wait(30, h.onDone), 0);
      }
      assert.ok(waits > 0 && waits < 10, `${waits} waits`);
      const tag = h.start((t) => h.engine.flush(fd, t));
      let nested: unknown;
      while (!h.results.has(tag)) {
        h.engine.wait(1000, (t, result) => {
          h.onDone(t, result);
          try {
            h.engine.wait(0, h.onDone);
          } catch (error) {
            nested = error;
          }
        });
      }
      assert.match(String(nested), /inside its own callback/);
    }),
);

// Breaks when a thread is started without free descriptors, which aborts the process.
Deno.test("epoll: a flush waits while the process has no descriptors for a thread", async () => {
  const program = new URL("./no_descriptors.ts", import.meta.url).pathname;
  const script = 'ulimit -n 200; exec "$0" run -A --no-check "$1"';
  const { stdout, stderr } = await new Deno.Command("sh", {
    args: ["-c", script, Deno.execPath(), program],
  }).output();
  const decoder = new TextDecoder();
  assert.equal(decoder.decode(stdout), "waiting\n0\n", decoder.decode(stderr));
});
