/** Runs the sample gate on a disk that reorders, fails and loses its operations. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import { type DiskWriter, SampleGate } from "../../src/dataplane/sample_gate.ts";
import { MAX_SAMPLES, type Sample } from "../../src/disk/binding.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";

const SECTOR = 512;
/** Buffer N is one sector that is filled with the byte N. */
const MEMORY = Uint8Array.from({ length: 4 * SECTOR }, (_, at) => Math.floor(at / SECTOR));

class Model implements DiskWriter {
  readonly pending: ((errno: number) => void)[] = [];
  /** The writes whose data a power loss could leave on the disk. */
  versions: { offset: number; value: number; begun: number; ended: number }[] = [];
  /** The samples that a power loss could leave in the binding. */
  samples: Sample[] = [];
  references = 0;
  answers = 0;
  saves = 0;
  #clock = 0;
  readonly gate = new SampleGate(
    { serial: 0, replicaId: "r", since: 0, identity: {}, samples: [] },
    {
      disk: this,
      volatileCache: true,
      volume: { done: () => this.answers++ },
      pool: {
        slab: { bytes: MEMORY },
        offset: (buffer) => buffer * SECTOR,
        retain: () => this.references++,
        release: () => this.references--,
        writeOff: () => {},
      },
    },
  );

  write(tag: number, offset: number, _length: number, value = 0, _at = 0, durable = false): void {
    if (this.versions.every((each) => each.offset !== offset)) {
      this.versions.push({ offset, value: 0, begun: 0, ended: 0 });
    }
    const version = { offset, value, begun: ++this.#clock, ended: Infinity };
    this.versions.push(version);
    this.pending.push((errno) => {
      version.ended = ++this.#clock;
      // A failed write may have reached the disk, but supersedes nothing.
      if (errno !== 0) version.begun = 0;
      if (durable) this.#persist(version);
      this.gate.done(tag, errno);
    });
  }

  readonly zero = (tag: number, offset: number): void => this.write(tag, offset, SECTOR);
  readonly discard = this.zero;

  flush(tag: number): void {
    const covered = this.versions.filter(({ ended }) => ended < Infinity);
    this.pending.push((errno) => {
      for (const version of covered) {
        if (errno === 0) this.#persist(version);
        else version.begun = 0;
      }
      this.gate.done(tag, errno);
    });
  }

  writeMeta(tag: number, offset: number, bytes: Uint8Array): void {
    if (offset === 0) return void this.pending.push((errno) => this.gate.done(tag, errno));
    const page = Buffer.from(bytes);
    const { samples } = JSON.parse(page.toString("utf8", 8, 8 + page.readUInt32BE(4)));
    assert.ok(samples.length <= MAX_SAMPLES);
    this.saves++;
    this.samples.push(...samples);
    this.pending.push((errno) => {
      if (errno === 0) this.samples = samples;
      this.gate.done(tag, errno);
    });
  }

  settle(): void {
    while (this.pending.length > 0) this.pending.shift()!(0);
  }

  check(): void {
    for (const { offset, length, sum } of this.samples) {
      for (
        const { value } of this.versions.filter((it) => it.offset === offset - offset % SECTOR)
      ) {
        assert.equal(crc32(MEMORY.subarray(value * SECTOR, value * SECTOR + length)), sum);
      }
    }
  }

  #persist({ offset, begun }: { offset: number; begun: number }): void {
    this.versions = this.versions.filter((each) => each.offset !== offset || each.ended >= begun);
  }
}

Deno.test("every saved sample is true of the disk, whenever the power fails", () => {
  // Breaks when an ordinary power loss could make the agent refuse its own disk.
  for (let seed = 0; seed < 60; seed++) {
    const [random, model] = [new SeededRandom(seed), new Model()];
    const { gate, pending } = model;
    let tags = 0;
    for (let step = 0; step < 1500; step++) {
      const offset = random.below(seed % 10 === 0 ? 200 : 6) * SECTOR;
      const action = random.below(16);
      if (action < 3) gate.write(tags++, offset, SECTOR, random.below(4), 0, action === 0);
      else if (action === 3) gate.discard(tags++, offset, SECTOR);
      else if (action === 4) gate.flush(tags++);
      else if (action === 5) gate.writeMeta(tags++, 0, new Uint8Array(1));
      else if (action === 6) gate.tick();
      else pending.splice(random.below(3), 1)[0]?.(random.below(25) === 0 ? 5 : 0);
      model.check();
    }
    model.settle();
    assert.deepEqual([model.answers, model.references], [tags, 0]);
    assert.ok(model.saves > 10);
  }
});

Deno.test("a busy block delays few writes, and its last content is saved at a close", () => {
  // Breaks when a journal pays for an update of the metadata with each commit.
  const model = new Model();
  for (let count = 0; count < 1000; count++) {
    model.gate.write(0, 8 * SECTOR, SECTOR, 1 + count % 3, 0, true);
    model.settle();
    if (count % 100 === 50) model.gate.tick();
  }
  assert.equal(model.saves, 20);
  model.gate.writeMeta(0, 0, new Uint8Array(1));
  assert.deepEqual(model.samples.map(({ offset }) => offset), [8 * SECTOR]);
  model.check();
});
