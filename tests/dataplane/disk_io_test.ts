/** Tests unaligned I/O on a disk that accepts only whole sectors. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import fc from "../property.ts";
import { ENGINES } from "../os/harness.ts";
import { DiskIo } from "../../src/dataplane/disk_io.ts";
import { BufferPool } from "../../src/dataplane/memory/buffers.ts";
import { IoStats } from "../../src/dataplane/memory/io_stats.ts";
import { Operations } from "../../src/dataplane/memory/operations.ts";
import type { Engine } from "../../src/os/io/engine.ts";
import { closeDisk, openDisk } from "../../src/os/disk/files.ts";

const SECTOR = 4096;
const SIZE = 4 << 20;

/** A file that is opened for direct I/O, with a model of its expected content. */
class Rig {
  readonly #path = Deno.makeTempFileSync();
  readonly #fd: number;
  readonly #engine: Engine;
  readonly #operations = new Operations();
  readonly #pool = new BufferPool(64 << 20, 8 << 20);
  readonly #disk: DiskIo;
  readonly #expected = Buffer.alloc(SIZE);
  #fill = 0;
  #left = 0;

  constructor(engine: Engine) {
    Deno.truncateSync(this.#path, SIZE);
    this.#fd = openDisk(this.#path, { direct: true });
    this.#engine = engine;
    const places = {
      dataFd: this.#fd,
      block: false,
      buffered: false,
      alignment: SECTOR,
      metaFd: -1,
      metaStart: 0,
      fastZero: true,
      fastZeroAllocated: true,
      zeroUnit: SECTOR,
    };
    const done = (_tag: number, errno: number) => {
      assert.equal(errno, 0);
      this.#left--;
    };
    this.#disk = new DiskIo(engine, this.#operations, this.#pool, places, new IoStats(), done);
  }

  /** Runs all steps concurrently, then checks the read data and the file against the model. */
  run(steps: readonly { kind: string; offset: number; length: number }[]): void {
    const before = Buffer.from(this.#expected);
    const reads: { buffer: number; offset: number; length: number }[] = [];
    this.#left = steps.length;
    for (const { kind, offset, length } of steps) {
      const range = this.#expected.subarray(offset, offset + length);
      if (kind === "read") {
        const buffer = this.#pool.acquire(length);
        reads.push({ buffer, offset, length });
        this.#disk.read(0, offset, length, buffer, 0);
      } else if (kind === "write") this.#write(offset, range);
      else {
        range.fill(0);
        if (kind === "discard") this.#disk.discard(0, offset, length);
        else this.#disk.zero(0, offset, length, true);
      }
    }
    while (this.#left > 0) this.#engine.wait(1000, this.#operations.done);
    for (const { buffer, offset, length } of reads) {
      const data = this.#pool.views.at(this.#pool.offset(buffer), length);
      assert.ok(before.subarray(offset, offset + length).equals(data), `${length} at ${offset}`);
      this.#pool.release(buffer);
    }
    assert.equal(this.#pool.used, 0);
    assert.ok(this.#expected.equals(Deno.readFileSync(this.#path)), JSON.stringify(steps));
  }

  #write(offset: number, range: Uint8Array): void {
    const buffer = this.#pool.acquire(range.length);
    range.fill(this.#fill = this.#fill % 255 + 1);
    this.#pool.slab.bytes.set(range, this.#pool.offset(buffer));
    this.#disk.write(0, offset, range.length, buffer, 0, range.length % 2 === 0);
    this.#pool.release(buffer);
  }

  close(): void {
    assert.equal(this.#engine.destroy(10_000, this.#operations.done), 0);
    this.#disk.free();
    this.#pool.free();
    closeDisk(this.#fd);
    Deno.removeSync(this.#path);
  }
}

/**
 * The boundaries between ranges, many of them within the same sectors. The ranges never overlap, as
 * the volume guarantees.
 */
const end = fc.oneof(
  fc.nat({ max: 3 * SECTOR }),
  fc.nat({ max: 40 }).map((n) => n * 512),
  fc.nat({ max: SIZE }),
);
const kind = fc.constantFrom("write", "write", "write", "read", "discard", "zero");
const steps = fc.uniqueArray(fc.tuple(end, kind), {
  minLength: 2,
  maxLength: 24,
  selector: ([offset]) => offset,
}).map((list) => {
  const sorted = list.sort(([a], [b]) => a - b);
  const ranges = sorted.slice(1).map(([next], i) => {
    const [offset, kind] = sorted[i]!;
    return { kind, offset, length: next - offset };
  });
  // Shuffle the ranges deterministically.
  return ranges.sort((a, b) => a.length % 7 - b.length % 7);
});

for (const [name, create] of ENGINES) {
  Deno.test(`${name}: concurrent reads, writes and zeroing within the same sectors give the right data`, () => {
    const rig = new Rig(create());
    try {
      fc.assert(fc.property(steps, (list) => rig.run(list)), { numRuns: 150 });
    } finally {
      rig.close();
    }
  });
}
