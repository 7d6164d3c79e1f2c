/** Tests the writing of cached data in pieces before a switchover. */
import assert from "node:assert/strict";
import { type DiskFiles, DiskIo } from "../../src/dataplane/disk_io.ts";
import { BufferPool } from "../../src/dataplane/memory/buffers.ts";
import { IoStats } from "../../src/dataplane/memory/io_stats.ts";
import { Operations } from "../../src/dataplane/memory/operations.ts";
import { PIECE_BYTES, WRITE_BEHIND_MS, WriteBehind } from "../../src/dataplane/write_behind.ts";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { createEngine } from "../../src/os/io/create_engine.ts";
import type { Engine } from "../../src/os/io/engine.ts";
import { testUnless } from "../needs.ts";
import { dirtyBytesOf, whyNoCachedReads, withFile } from "../os/cached_file.ts";
import { FailingDisk, writePieces } from "./failing_disk.ts";
import { ENGINES, MIB, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

const EIO = -5;

/** A disk that completes each piece when the test says so. Ranges are recorded in MiB. */
class Disk {
  readonly ranges: [number, number][] = [];
  readonly reports: [tag: number, errno: number][] = [];
  readonly behind = new WriteBehind({
    flushRange: (offset, length, done) => {
      assert.equal(this.#pending, undefined, "only one piece is in progress");
      this.ranges.push([offset / MIB, length / MIB]);
      this.#pending = done;
    },
    dirtyBytes: (offset) => this.dirtyBytes(offset),
  });
  dirtyBytes = (_offset: number): number | null => null;
  caughtUp = 0;
  #pending: ((errno: number) => void) | undefined;

  write(offset: number, length: number, at = 0): void {
    this.behind.written(offset, length, at);
  }

  synced(tag: number, result: number, isFlush: boolean): void {
    this.behind.synced({ isFlush, settle: (merged) => this.reports.push([tag, merged]) }, result);
  }

  begin(): void {
    this.behind.begin(0, () => this.caughtUp++);
    this.behind.turn(0);
  }

  complete(errno = 0, now = 0): void {
    const done = this.#pending!;
    this.#pending = undefined;
    done(errno);
    this.behind.turn(now);
  }

  /** Completes pieces until the callback is called. `meanwhile` runs during each piece. */
  catchUp(meanwhile = () => {}): void {
    for (this.begin(); this.caughtUp === 0; this.complete()) {
      assert.ok(this.ranges.length < 1000);
      meanwhile();
    }
  }
}

Deno.test("nothing is written without a switchover, or if little is cached", () => {
  const disk = new Disk();
  disk.write(0, 64 * MIB);
  disk.behind.turn(0);
  disk.behind.forget();
  disk.write(0, PIECE_BYTES - 1);
  disk.catchUp();
  assert.deepEqual([disk.ranges, disk.caughtUp], [[], 1]);
});

Deno.test("each piece covers a similar amount of data, in the order of the disk", () => {
  const disk = new Disk();
  disk.write(8000 * MIB, 8 * MIB);
  for (const at of [40, 20, 30, 50, 60]) disk.write(at * MIB, MIB);
  for (let count = 0; count < 10; count++) disk.write(0, 4 * MIB);
  disk.catchUp();
  assert.deepEqual(disk.ranges, [[0, 4], [20, 32], [60, 4], [8000, 4], [8004, 4]]);
});

for (const hasCachestat of [true, false]) {
  Deno.test(`data that the kernel has written back is skipped (cachestat: ${hasCachestat})`, () => {
    const disk = new Disk();
    disk.write(0, 1100 * MIB, hasCachestat ? 0 : -60_000);
    disk.write(1100 * MIB, 8 * MIB);
    if (hasCachestat) disk.dirtyBytes = (offset) => offset < 1100 * MIB ? 0 : PIECE_BYTES;
    disk.catchUp();
    assert.deepEqual(disk.ranges, [[1020, 4], [1100, 4], [1104, 4]]);
  });
}

for (const [clients, rate, pieces] of [["slower", 1, 33], ["faster", 8, 25]] as const) {
  Deno.test(`the passes end if the clients are ${clients} than the disk`, () => {
    const disk = new Disk();
    disk.write(0, 100 * MIB);
    let next = 100;
    disk.catchUp(() => disk.write(((next += rate) - rate) * MIB, rate * MIB));
    assert.equal(disk.ranges.length, pieces);
  });
}

Deno.test("the writing continues after catching up, until the role changes or the time is up", () => {
  for (const isLate of [false, true]) {
    const disk = new Disk();
    disk.catchUp();
    disk.write(0, 40 * MIB);
    disk.behind.turn(0);
    disk.begin();
    if (!isLate) disk.behind.end();
    disk.complete(0, isLate ? WRITE_BEHIND_MS : 0);
    assert.deepEqual([disk.ranges, disk.caughtUp], [[[0, 4]], 2]);
  }
});

Deno.test("the error of a piece fails the concurrent syncs, and all others up to the next flush", () => {
  const disk = new Disk();
  disk.write(0, 40 * MIB);
  disk.begin();
  disk.synced(1, 0, true);
  disk.synced(2, 0, false);
  assert.deepEqual(disk.reports, []);
  disk.complete(EIO);
  assert.deepEqual(disk.reports.splice(0), [[1, EIO], [2, EIO]]);
  disk.complete(EIO);
  assert.equal(disk.caughtUp, 1);
  for (const tag of [3, 4, 5]) disk.synced(tag, 0, tag > 3);
  assert.deepEqual(disk.reports, [[3, EIO], [4, EIO], [5, 0]]);
});

Deno.test("each piece shows the disk watch that the disk is responding", () =>
  withFile((_path, dataFd) => {
    const { engine } = createEngine();
    const operations = new Operations();
    const files = { dataFd, buffered: true, alignment: 1 } as DiskFiles;
    const pool = new BufferPool(MIB, MIB);
    const disk = new DiskIo(engine, operations, pool, files, new IoStats(), () => {});
    disk.writeBehind.written(0, PIECE_BYTES, 0);
    disk.writeBehind.begin(0);
    disk.writeBehind.turn(0);
    assert.ok(disk.hasPendingWrite);
    while (engine.pending > 0) engine.wait(1000, operations.done);
    assert.deepEqual([disk.completions, disk.hasPendingWrite], [1, false]);
    engine.destroy(1000, operations.done);
    disk.free();
    pool.free();
  }));

Deno.test("a flush and a durable write fail if only a piece has received the kernel's error", () => {
  const operations = new Operations();
  const results: [tag: number, result: number][] = [];
  const engine = {
    flushRange: (_fd, _position, _length, tag) => void results.push([tag, EIO]),
    write: (_fd, _slab, _at, length, _position, _dsync, tag) => void results.push([tag, length]),
    flush: (_fd, tag) => void results.push([tag, 0]),
  } as Engine;
  const files = { dataFd: -1, metaFd: -1, metaStart: 0, buffered: true, alignment: 1 } as DiskFiles;
  const pool = new BufferPool(MIB, MIB);
  const errors: number[] = [];
  const disk = new DiskIo(engine, operations, pool, files, new IoStats(), (_tag, errno) => {
    errors.push(errno);
  });
  disk.writeBehind.written(0, PIECE_BYTES, 0);
  disk.writeBehind.begin(0);
  disk.writeBehind.turn(0);
  disk.write(1, 0, 4096, pool.acquire(4096), 0, true);
  disk.writeMeta(2, 0, new Uint8Array(4096));
  disk.flush(3);
  // The piece completes last.
  for (const [tag, result] of results.toReversed()) operations.done(tag, result);
  assert.deepEqual(errors, [-EIO, -EIO, -EIO]);
  disk.free();
  pool.free();
});

for (const engine of ENGINES) {
  testUnless(
    whyNoCachedReads(),
    `${engine}: the successor writes its cached data when it prepares`,
    () =>
      withRig(async (rig) => {
        const pair = await Pair.start(rig, { engine, io: "buffered" });
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        await writePieces(client, 0, 32);
        await client.disconnect();
        pair.b.worker.prepareLink();
        await pair.b.until("the cache is clean", () => dirtyBytesOf(pair.b.disk, 8 * MIB) === 0);
        await pair.a.worker.flush();
        assert.equal(dirtyBytesOf(pair.a.disk, 8 * MIB), 0);
      }),
  );

  toolTest(
    ["nbdkit", "nbdfuse", "fusermount3", "losetup"],
    `${engine}: a write error during the pieces fails the disk`,
    () =>
      withRig((rig) =>
        FailingDisk.with(rig, "pwrite", async (disk) => {
          const pair = await Pair.start(rig, { engine, io: "buffered", diskA: disk.path });
          await pair.promote(pair.a);
          await pair.connected();
          const client = await NbdConnection.open(pair.a.socket, "data");
          await writePieces(client, 0, 16);
          await client.disconnect();
          disk.fail();
          void pair.a.worker.flush();
          await pair.a.until("the disk has failed", () => !!pair.a.report.failure);
          assert.match(pair.a.report.failure!, /writing cached data to the disk failed/);
        }, true)
      ),
  );
}
