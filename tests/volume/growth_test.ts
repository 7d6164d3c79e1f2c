import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { DEFAULT_RESYNC } from "../../src/config/sections/resync.ts";
import { DirtyBitmap } from "../../src/volume/disk/bitmap.ts";
import { formatMetadata, readMetadata } from "../../src/volume/disk/format.ts";
import { geometry, logTransactionOffset } from "../../src/volume/disk/layout.ts";
import { encodeTransaction, LOG_EMPTY } from "../../src/volume/disk/log_format.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { openVolume, type Volume } from "../../src/volume/volume.ts";
import { ByteDisk } from "./byte_disk.ts";

const MIB = 1 << 20;
const BLOCK = 4096;
const SMALL = 4.5 * MIB;
const LARGE = 5 * MIB;
const SLOTS = 12;
const LAYOUT = geometry(SMALL, SLOTS);
/** The byte that initially fills the space into which the volume grows. */
const GARBAGE = 0xee;
const RECORD = { generation: "g", upToDate: ["r"] };

/** The expected content: the original data, zeroes in the new space, and the `written` blocks. */
function expected(size: number, written: ReadonlyMap<number, number>): Uint8Array {
  const data = new Uint8Array(size);
  for (let block = 0; block < size / BLOCK; block++) {
    const before = block < SMALL / BLOCK ? 1 + block % 200 : 0;
    data.fill(written.get(block) ?? before, block * BLOCK, (block + 1) * BLOCK);
  }
  return data;
}

/**
 * Builds the disk of a crashed replica, with block 1100 covered by its activity log and block 100
 * dirty.
 */
function killed(internal: boolean): ByteDisk {
  const data = new Uint8Array(LARGE + MIB).fill(GARBAGE);
  data.set(expected(SMALL, new Map()));
  const region = new Uint8Array(internal ? LAYOUT.bytes : 2 * LAYOUT.bytes);
  const chunks = formatMetadata({
    volume: "data",
    size: SMALL,
    alExtents: SLOTS,
    replicaId: "r",
    storage: "s",
    generation: "g",
    blank: "no",
    bootId: "boot",
  });
  for (const { offset, bytes } of chunks) region.set(bytes, offset);
  const page = new Uint8Array(BLOCK);
  const table = new Int32Array(SLOTS).fill(LOG_EMPTY);
  table[3] = 1;
  encodeTransaction(LAYOUT, LAYOUT.logRing, table, [3], page);
  region.set(page, logTransactionOffset(LAYOUT, LAYOUT.logRing));
  const bitmap = new DirtyBitmap(LAYOUT, 0);
  bitmap.set(100, 1);
  bitmap.encodePage(0, page);
  region.set(page, bitmap.pageOffset(0));
  if (internal) data.set(region, SMALL);
  return new ByteDisk(data, internal ? null : region);
}

/** Opens the replica on the disk with the configured `size`. */
function open(disk: ByteDisk, size: number, peers: readonly string[]): Volume {
  const volume = openVolume(
    disk,
    {
      name: "data",
      node: "alpha",
      size,
      internalMetadata: disk.internal,
      protocol: "C",
      soleBoot: false,
      timeout: 2000,
      resync: DEFAULT_RESYNC,
      verify: { every: null, repair: false },
      afterSplitBrain: "disconnect",
      wallClock: 0,
      onIoError: "detach",
      diskTimeout: Infinity,
      peers,
      bootId: "boot",
      volatileCache: true,
      freshStorage: "t",
      sessionSeed: 1,
      now: 0,
    },
    disk.open(size, SMALL),
  );
  disk.done = (tag, errno) => volume.done(tag, errno);
  return volume;
}

function rest(disk: ByteDisk): void {
  while (disk.busy) disk.step();
}

/** Asserts that the old data is intact and that the new space is zeroed. */
function check(disk: ByteDisk, size: number, written: ReadonlyMap<number, number>): void {
  const data = disk.data.cache.subarray(0, size);
  const wanted = expected(size, written);
  if (Buffer.compare(data, wanted) === 0) return;
  const wrong = data.findIndex((byte, at) => byte !== wanted[at]);
  assert.fail(`block ${Math.floor(wrong / BLOCK)} has ${data[wrong]}, not ${wanted[wrong]}`);
}

/**
 * Runs `grow` repeatedly, simulating each kind of crash at each disk operation. `look` checks every
 * resulting disk.
 */
function cutEverywhere(
  internal: boolean,
  grow: (disk: ByteDisk) => void,
  look: (found: ByteDisk) => void,
): number {
  for (let steps = 0;; steps++) {
    const disk = killed(internal);
    grow(disk);
    for (let step = 0; step < steps && disk.busy; step++) disk.step();
    const over = !disk.busy;
    for (const power of [false, true]) {
      for (const sectors of over ? [0] : [0, 1, 7, Infinity]) look(disk.crashed(sectors, power));
    }
    if (over) return steps;
  }
}

const HELLO = {
  type: "HELLO",
  volume: "data",
  size: LARGE,
  epoch: 1,
  lineage: "l",
  replicaId: "p",
  generations: { current: "g", bitmap: "", history: [] },
  dirtyBlocks: 0,
  storage: "q",
  protocol: "C",
  session: 7,
} as const;

for (const internal of [true, false]) {
  const where = internal ? "internal" : "external";
  Deno.test(`a Secondary with ${where} metadata survives a crash at any write while it grows`, () => {
    const follow = (disk: ByteDisk) => {
      const volume = open(disk, LARGE, ["beta"]);
      rest(disk);
      volume.accepted(0);
      volume.control(0, HELLO);
      return volume;
    };
    let larger = 0;
    const steps = cutEverywhere(internal, follow, (found) => {
      // An agent that still has the old size configured must not find outdated metadata.
      const small = found.open(SMALL, SMALL);
      // An agent with an even larger size configured must still find the metadata.
      const further = found.open(LARGE + MIB, SMALL);
      const region = found.open(LARGE, SMALL);
      assert.deepEqual(further.subarray(0, BLOCK), region.subarray(0, BLOCK));
      const metadata = readMetadata(region, { volume: "data", size: LARGE });
      const { superblock: { size }, bitmaps, damage } = metadata;
      assert.deepEqual(damage, []);
      const magic = small.subarray(0, 8).every((byte, i) => byte === region[i]);
      if (magic) assert.deepEqual(small.subarray(0, BLOCK), region.subarray(0, BLOCK));
      if (size === LARGE) larger++;
      else assert.equal(size, SMALL);
      assert.ok(bitmaps[0]!.has(100) && bitmaps[0]!.has(1100) && !bitmaps[0]!.has(99));
      const volume = follow(found);
      rest(found);
      // The first HELLO may have been declined while the replica grew, so the Primary retries.
      volume.control(0, HELLO);
      rest(found);
      assert.equal(found.said.at(-1)!.type, "DIRTY");
      assert.equal(volume.report().size, LARGE);
      check(found, LARGE, new Map());
    });
    assert.ok(larger > 5 && steps >= (internal ? 20 : 4), `${larger} of ${steps} steps`);
  });

  Deno.test(`a single replica with ${where} metadata survives a crash at any write while it grows under load`, () => {
    const grow = (disk: ByteDisk) => {
      const volume = open(disk, LARGE, []);
      rest(disk);
      volume.handleCommand({ type: "promote", epoch: 1, version: 1, lineage: "l", record: RECORD });
      rest(disk);
      volume.lease(1, Infinity);
      volume.tick(5);
      return volume;
    };
    const written = new Map([[1100, 250]]);
    const write = (disk: ByteDisk, volume: Volume) => {
      disk.buffers.set(1, new Uint8Array(BLOCK).fill(250));
      volume.request(1, RequestKind.Write, 1100 * BLOCK, BLOCK, false, 1, 0);
    };
    let logged = 0;
    cutEverywhere(internal, (disk) => write(disk, grow(disk)), (found) => {
      const region = found.open(LARGE, SMALL);
      const { logExtents, damage } = readMetadata(region, { volume: "data", size: LARGE });
      assert.deepEqual(damage, []);
      // A write that has reached the disk must be in the activity log, at its old or its new
      // location.
      const reached = found.data.cache[1100 * BLOCK] === 250;
      if (reached) assert.deepEqual(logExtents, [1]);
      if (reached) logged++;
      const volume = grow(found);
      rest(found);
      write(found, volume);
      rest(found);
      assert.equal(found.answers.get(1), 0);
      assert.equal(volume.report().size, LARGE);
      check(found, LARGE, written);
    });
    assert.ok(logged > 5);
  });
}
