/**
 * Tests that the simulated disk can lose everything that a real crash may lose, and nothing else.
 */

import assert from "node:assert/strict";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { Disk, EIO, ENOSPC } from "../../src/sim/hardware/disk.ts";
import { MetadataPlace } from "../../src/sim/hardware/metadata_place.ts";

const SECTOR = 512;

function disk(seed: number, volatileCache = true): Disk {
  const place = new MetadataPlace(new Uint8Array(8 * SECTOR), "data", 8 * 4096, false);
  return new Disk("replica", 8, place, volatileCache, new SeededRandom(seed));
}

/** Returns the distinct results of running a function with many seeds. */
function outcomes(run: (seed: number) => string): Set<string> {
  return new Set(Array.from({ length: 60 }, (_, seed) => run(seed)));
}

Deno.test("a completed write can be lost only if it is unflushed and the power fails", () => {
  const after = (power: boolean, flushes: boolean, volatileCache = true) =>
    outcomes((seed) => {
      const one = disk(seed, volatileCache);
      one.beginWrite(3, Int32Array.of(9), false)();
      if (flushes) one.beginFlush()();
      one.crash(power);
      return `${one.cache[3]}`;
    });
  assert.deepEqual(after(true, false), new Set(["0", "9"]));
  assert.deepEqual(after(true, true), new Set(["9"]));
  assert.deepEqual(after(false, false), new Set(["9"]));
  assert.deepEqual(after(true, false, false), new Set(["9"]));
});

Deno.test("a flush takes effect when it completes, and covers the writes that finished before it began", () => {
  const seen = outcomes((seed) => {
    const one = disk(seed);
    one.beginWrite(0, Int32Array.of(1), false)();
    const flushed = one.beginFlush();
    one.beginWrite(1, Int32Array.of(2), false)();
    if (seed % 2 === 0) flushed();
    one.crash(true);
    if (seed % 2 === 0) assert.equal(one.cache[0], 1);
    return `${one.cache[0]} ${one.cache[1]}`;
  });
  assert.ok(seen.has("1 0") && seen.has("0 0") && seen.has("1 2"), [...seen].join(", "));
});

Deno.test("two concurrent flushes keep the newest value, whichever completes first", () => {
  for (const order of [[0, 1], [1, 0]]) {
    for (let seed = 0; seed < 20; seed++) {
      const one = disk(seed);
      one.beginWrite(0, Int32Array.of(1), false)();
      const first = one.beginFlush();
      one.beginWrite(0, Int32Array.of(2), false)();
      const flushes = [first, one.beginFlush()];
      for (const each of order) flushes[each]!();
      one.crash(true);
      assert.equal(one.cache[0], 2, `flushes end in the order ${order}`);
    }
  }
});

Deno.test("a failed flush can lose unflushed writes, but only in the permitted blocks", () => {
  const seen = outcomes((seed) => {
    const one = disk(seed);
    one.beginWrite(0, Int32Array.of(1, 2), false)();
    one.beginFlush()();
    one.beginWrite(0, Int32Array.of(3, 4), false)();
    one.beginFlush()(true);
    one.forget((block) => block === 1);
    return `${one.cache[0]} ${one.cache[1]}`;
  });
  assert.deepEqual(seen, new Set(["3 4", "3 2"]));
});

Deno.test("a write that a crash interrupts is applied completely, partly or not at all", () => {
  const seen = outcomes((seed) => {
    const one = disk(seed);
    one.beginWrite(0, Int32Array.of(1, 2), true);
    one.crash(false);
    return `${one.cache[0]} ${one.cache[1]}`;
  });
  assert.deepEqual(seen, new Set(["0 0", "1 0", "0 2", "1 2"]));
});

Deno.test("a power loss can tear a metadata write at sector boundaries, but killing the agent cannot", () => {
  const after = (power: boolean) =>
    outcomes((seed) => {
      const one = disk(seed);
      one.beginMetadata(SECTOR, new Uint8Array(2 * SECTOR).fill(7));
      one.crash(power);
      for (let at = 0; at < one.metadata.length; at += SECTOR) {
        const sector = one.metadata.subarray(at, at + SECTOR);
        assert.ok(sector.every((byte) => byte === sector[0]), "no sector is torn itself");
      }
      return `${one.metadata[0]}${one.metadata[SECTOR]}${one.metadata[2 * SECTOR]}`;
    });
  assert.deepEqual(after(true), new Set(["000", "077", "070", "007"]));
  assert.deepEqual(after(false), new Set(["000", "077"]));
  const one = disk(1);
  one.beginMetadata(0, new Uint8Array(SECTOR).fill(7))();
  one.crash(true);
  assert.equal(one.metadata[0], 7, "metadata are durable once they are done");
});

Deno.test("afterPowerLoss returns torn copies without changing the disk", () => {
  const one = disk(1);
  one.beginMetadata(0, new Uint8Array(4 * SECTOR).fill(7));
  const seen = outcomes(() => {
    const region = one.afterPowerLoss();
    return [0, 1, 2, 3].map((sector) => region[sector * SECTOR]).join("");
  });
  assert.ok(seen.size > 4, [...seen].join(", "));
  assert.ok(one.metadata.every((byte) => byte === 0));
});

Deno.test("EIO fails all operations or only reads, and ENOSPC fails only writes", () => {
  const one = disk(1);
  const errnos = () => (["read", "write", "flush"] as const).map((what) => one.errnoOf(what));
  assert.deepEqual(errnos(), [0, 0, 0]);
  one.failing = EIO;
  assert.deepEqual(errnos(), [EIO, EIO, EIO]);
  one.onlyReads = true;
  assert.deepEqual(errnos(), [EIO, 0, 0]);
  Object.assign(one, { failing: ENOSPC, onlyReads: false });
  assert.deepEqual(errnos(), [0, ENOSPC, 0]);
});
