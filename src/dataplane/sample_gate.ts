/**
 * Keeps the samples in the binding of a `meta_disk` true and recent (see `disk/binding.ts`).
 *
 * - A sample is taken from a write, and is saved only after that write has become durable.
 * - A write that would falsify a saved sample waits until a binding without it is durable.
 *
 * Few samples are added per second, which limits how many writes can be delayed.
 */
import { crc32 } from "node:zlib";
import {
  type Binding,
  encodeBinding,
  isLabel,
  LABELS,
  MAX_SAMPLES,
  type Range,
  RECENT_SAMPLES,
  type Sample,
  sumOfZeroes,
} from "../disk/binding.ts";
import { BLOCK_BYTES, SUPERBLOCK_OFFSETS } from "../volume/disk/layout.ts";
import type { VolumeIo } from "../volume/types.ts";

/** The operations that change a disk. */
export type DiskWriter = Pick<VolumeIo, "write" | "discard" | "zero" | "flush" | "writeMeta">;

/** What the gate needs from the data plane. */
export interface GateHost {
  /** Its completions must be passed to {@linkcode SampleGate.done}. */
  readonly disk: DiskWriter;
  readonly pool: {
    readonly slab: { readonly bytes: Uint8Array };
    offset(buffer: number): number;
    retain(buffer: number): unknown;
    release(buffer: number): void;
    writeOff(buffer: number): void;
  };
  readonly volatileCache: boolean;
  readonly volume: { done(tag: number, errno: number): void };
}

interface Change {
  readonly offset: number;
  readonly length: number;
  /** The index of the new data in the pool's memory, or -1 for zeroes. */
  readonly at: number;
  readonly durable: boolean;
  /** The samples that will be true when the change has completed. */
  samples: Sample[];
}

/** The tag of the gate's own writes. */
const SAVE = -1;
/** The number of new samples in one update, not counting labels. */
const NEW_SAMPLES = 2;

/** Stands between a volume and its disk. */
export class SampleGate implements DiskWriter {
  readonly #host: GateHost;
  #binding: Binding;
  /** The samples of the next update. */
  #wanted: readonly Sample[];
  /** The samples that the disk may hold, including those of an unfinished or failed update. */
  #guarded: readonly Sample[];
  readonly #changes = new Map<number, Change>();
  /** The buffers of the waiting writes, by tag. */
  readonly #held = new Map<number, number>();
  /** New samples move through these three lists as their data becomes durable. */
  #written: Sample[] = [];
  #flushing: Sample[] = [];
  #durable: Sample[] = [];
  #flushTag: number | null = null;
  #saving: { readonly binding: Binding; readonly waiters: ((errno: number) => void)[] } | null =
    null;
  readonly #waiters: ((errno: number) => void)[] = [];

  constructor(binding: Binding, host: GateHost) {
    this.#host = host;
    this.#binding = binding;
    this.#wanted = this.#guarded = binding.samples;
  }

  write(
    tag: number,
    offset: number,
    length: number,
    buffer: number,
    at: number,
    durable: boolean,
  ): void {
    const { disk, pool } = this.#host;
    if (this.#admits(tag, offset, length, pool.offset(buffer) + at, durable)) {
      return disk.write(tag, offset, length, buffer, at, durable);
    }
    pool.retain(buffer);
    this.#held.set(tag, buffer);
    this.#afterSave(tag, () => disk.write(tag, offset, length, buffer, at, durable));
  }

  discard(tag: number, offset: number, length: number): void {
    this.#clear(tag, offset, length, () => this.#host.disk.discard(tag, offset, length));
  }

  zero(tag: number, offset: number, length: number, keepAllocated: boolean): void {
    const { disk } = this.#host;
    this.#clear(tag, offset, length, () => disk.zero(tag, offset, length, keepAllocated));
  }

  flush(tag: number): void {
    if (this.#flushTag === null) {
      this.#flushTag = tag;
      this.#flushing = this.#written.splice(0);
    }
    this.#host.disk.flush(tag);
  }

  /** A superblock may record a clean close, so the samples of the last writes precede it. */
  writeMeta(tag: number, offset: number, bytes: Uint8Array): void {
    const { disk } = this.#host;
    if (!SUPERBLOCK_OFFSETS.includes(offset) || !this.#addSamples()) {
      return disk.writeMeta(tag, offset, bytes);
    }
    const copy = bytes.slice();
    this.#afterSave(tag, () => disk.writeMeta(tag, offset, copy));
  }

  /** Saves the newest samples. It is called about once a second. */
  tick(): void {
    if (this.#saving === null && this.#addSamples()) this.#save();
  }

  /** See `DiskIo.abandon`. */
  abandon(): void {
    for (const buffer of this.#held.values()) this.#host.pool.writeOff(buffer);
  }

  /** Completes any operation of the disk. */
  done(tag: number, errno: number): void {
    if (tag === SAVE) return this.#saved(errno);
    // After an error, a later flush may succeed although earlier writes were lost.
    if (errno !== 0) this.#forget({ offset: 0, length: Infinity });
    const change = this.#changes.get(tag);
    if (change !== undefined) {
      this.#changes.delete(tag);
      const isDurable = change.durable || !this.#host.volatileCache;
      append(isDurable ? this.#durable : this.#written, change.samples);
    } else if (tag === this.#flushTag) {
      this.#flushTag = null;
      append(this.#durable, this.#flushing.splice(0));
    }
    this.#host.volume.done(tag, errno);
  }

  #clear(tag: number, offset: number, length: number, submit: () => void): void {
    if (this.#admits(tag, offset, length, -1, false)) submit();
    else this.#afterSave(tag, submit);
  }

  /** Registers a change, and returns whether it may be submitted at once. */
  #admits(tag: number, offset: number, length: number, at: number, durable: boolean): boolean {
    const change: Change = { offset, length, at, durable, samples: [] };
    const isContested = this.#forget(change);
    this.#changes.set(tag, change);
    const stays = (sample: Sample) =>
      !overlaps(sample, change) || this.#sumOf(change, sample) === sample.sum;
    const isHarmless = this.#guarded.every(stays);
    if (!isHarmless) this.#wanted = this.#wanted.filter(stays);
    // The disk may apply overlapping changes in either order.
    if (!isContested) change.samples = this.#samplesOf(change);
    return isHarmless;
  }

  #samplesOf(change: Change): Sample[] {
    const samples: Sample[] = [];
    for (const label of LABELS) {
      const sum = this.#sumOf(change, label);
      if (sum !== null) samples.push({ ...label, sum });
    }
    const { offset } = change;
    const length = Math.min(change.length, BLOCK_BYTES);
    const sum = this.#sumOf(change, { offset, length })!;
    if (sum !== sumOfZeroes(length)) samples.push({ offset, length, sum });
    return samples;
  }

  /** The checksum that a change gives to a range, or null if it does not cover the range. */
  #sumOf(change: Change, { offset, length }: Range): number | null {
    if (offset < change.offset || offset + length > change.offset + change.length) return null;
    if (change.at < 0) return sumOfZeroes(length);
    const from = change.at + offset - change.offset;
    return crc32(this.#host.pool.slab.bytes.subarray(from, from + length));
  }

  /** Drops the unsaved samples in a range. Returns whether a change of it is in progress. */
  #forget(range: Range): boolean {
    const isApart = (sample: Sample) => !overlaps(sample, range);
    this.#written = this.#written.filter(isApart);
    this.#flushing = this.#flushing.filter(isApart);
    this.#durable = this.#durable.filter(isApart);
    let isContested = false;
    for (const change of this.#changes.values()) {
      if (!overlaps(change, range)) continue;
      change.samples = [];
      isContested = true;
    }
    return isContested;
  }

  /** Returns whether the next update has new samples. */
  #addSamples(): boolean {
    const added = this.#durable.splice(0).filter(({ offset, length }) =>
      !this.#wanted.some((each) => each.offset === offset && each.length === length)
    );
    const all = [...this.#wanted, ...added];
    // The oldest samples stay too, because their ranges have proven to be rarely written.
    while (all.length > MAX_SAMPLES) {
      all.splice(all.slice(0, -RECENT_SAMPLES).findLastIndex((each) => !isLabel(each)), 1);
    }
    this.#wanted = all;
    this.#guarded = [...this.#guarded, ...added];
    return added.length > 0;
  }

  #afterSave(tag: number, submit: () => void): void {
    this.#waiters.push((errno) => {
      if (errno === 0) submit();
      const buffer = this.#held.get(tag);
      if (this.#held.delete(tag)) this.#host.pool.release(buffer!);
      if (errno !== 0) this.done(tag, errno);
    });
    if (this.#saving === null) this.#save();
  }

  #save(): void {
    const binding = { ...this.#binding, serial: this.#binding.serial + 1, samples: this.#wanted };
    this.#saving = { binding, waiters: this.#waiters.splice(0) };
    this.#host.disk.writeMeta(SAVE, ...encodeBinding(binding));
  }

  #saved(errno: number): void {
    const { binding, waiters } = this.#saving!;
    // After a failure, the same copy is written again, because only the other one is intact.
    if (errno === 0) {
      this.#binding = binding;
      this.#guarded = [...new Set([...binding.samples, ...this.#wanted])];
    }
    for (const waiter of waiters) waiter(errno);
    this.#saving = null;
    if (this.#waiters.length > 0) this.#save();
  }
}

function overlaps(one: Range, other: Range): boolean {
  return one.offset < other.offset + other.length && other.offset < one.offset + one.length;
}

/** Adds samples to a list, which keeps only its labels and its newest other samples. */
function append(list: Sample[], samples: readonly Sample[]): void {
  list.push(...samples);
  for (let index = list.length - 1, kept = 0; index >= 0; index--) {
    if (!isLabel(list[index]!) && ++kept > NEW_SAMPLES) list.splice(index, 1);
  }
}
