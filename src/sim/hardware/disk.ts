/**
 * The disk of a simulated machine. Each 4 KiB block is one number, which identifies the write that
 * produced its content (0 means zeroes). The metadata region is stored as bytes. Completed writes
 * stay in a cache until a flush. A write that is in progress when the machine fails is applied
 * completely, partly or not at all.
 */

import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import { SeededRandom } from "../ground/seeded_random.ts";
import type { MetadataPlace } from "./metadata_place.ts";
import type { StoreDisk } from "./store_disk.ts";
import { Surface } from "./surface.ts";

/** The number of bytes that a disk writes atomically during a power failure. */
const SECTOR = 512;
/** errno of a disk that is full. */
export const ENOSPC = 28;
/** errno of a disk that is broken. */
export const EIO = 5;

/** The initial content of every block of a used disk. No write has this value. */
export const GARBAGE = -1;

/** A write in progress, which a crash can interrupt. */
interface Interrupted {
  /** Applies a random part of the write. */
  crash(power: boolean): void;
  /** Applies a random part of a metadata write to a copy of the region. */
  tear?(region: Uint8Array, random: SeededRandom): void;
}

/** Completes an operation. If it `failed`, it may still have been partly applied. */
export type Complete = (failed?: boolean) => void;

/** A replica's disk, whose content survives restarts of the agent. */
export class Disk {
  /** The block values that were written, including unflushed writes. */
  cache: Int32Array;
  /** The block values on stable storage. */
  stable: Int32Array;
  readonly place: MetadataPlace;
  readonly surface = new Surface();
  /** The checksums of the sealed extents, which the node stores outside this disk. */
  readonly sealRecords = new Map<number, Uint32Array>();
  /** The snapshot store of the replica, which is another disk of the same machine. */
  store: StoreDisk | null = null;
  /**
   * The sequence number of each block's last write in the cache and, in the next field, on stable
   * storage.
   */
  #written: Uint32Array;
  #kept: Uint32Array;
  #writes = 0;
  readonly #volatile: boolean;
  readonly #random: SeededRandom;
  readonly #inFlight = new Set<Interrupted>();
  /** The seed for `afterPowerLoss`, which must not consume the simulation's random numbers. */
  #probeSeed = 1;
  /** The errno with which operations fail, or 0. ENOSPC affects only writes. */
  failing = 0;
  /** Only reads fail. */
  onlyReads = false;
  /** The value of `VolumeInit.cacheLost`, which the node stores outside this disk. */
  lostCache = false;
  /** The completions that are withheld while the disk hangs, or null if it does not hang. */
  #held: (() => void)[] | null = null;
  /** The minimum and maximum duration of an operation, in milliseconds. */
  latency: readonly [number, number] = [0.05, 0.5];

  /** A disk of zeroes with a formatted metadata region. */
  constructor(
    readonly replicaId: string,
    blocks: number,
    place: MetadataPlace,
    volatileCache: boolean,
    random: SeededRandom,
  ) {
    this.cache = new Int32Array(blocks);
    this.stable = new Int32Array(blocks);
    this.place = place;
    this.#written = new Uint32Array(blocks);
    this.#kept = new Uint32Array(blocks);
    this.#volatile = volatileCache;
    this.#random = random;
  }

  /** Copies as much of another disk's data as fits. */
  copy({ cache }: Disk): void {
    this.cache.set(cache.subarray(0, this.cache.length));
    this.stable.set(this.cache);
  }

  /** Whether completed but unflushed writes can be lost in a power failure. */
  get volatileCache(): boolean {
    return this.#volatile;
  }

  /** The metadata region that a starting agent would find. */
  get metadata(): Uint8Array {
    return this.place.find();
  }

  /**
   * Grows the disk to at least this number of blocks and bytes of metadata. New blocks contain
   * garbage.
   */
  lengthen(blocks: number, metadata: number): void {
    const longer = <T extends Int32Array | Uint32Array>(before: T, after: T): T => {
      after.set(before);
      return after;
    };
    const length = Math.max(blocks, this.cache.length);
    this.cache = longer(this.cache, new Int32Array(length).fill(GARBAGE));
    this.stable = longer(this.stable, new Int32Array(length).fill(GARBAGE));
    this.#written = longer(this.#written, new Uint32Array(length));
    this.#kept = longer(this.#kept, new Uint32Array(length));
    this.place.lengthen(blocks * BLOCK_BYTES, metadata);
  }

  /** Returns the errno with which an operation that reads these blocks fails now, or 0. */
  errnoOf(what: "read" | "write" | "flush", first = 0, blocks = 0): number {
    if (this.surface.badAmong(first, blocks)) return EIO;
    const spared = this.failing === ENOSPC ? what !== "write" : this.onlyReads && what !== "read";
    return spared ? 0 : this.failing;
  }

  /** The value that a successful read returns. */
  at(block: number): number {
    return this.surface.rot.get(block) ?? this.cache[block]!;
  }

  get hangs(): boolean {
    return this.#held !== null;
  }

  /** Ending a hang delivers all withheld completions. */
  set hangs(hangs: boolean) {
    const held = this.#held ?? [];
    this.#held = hangs ? held : null;
    if (!hangs) { for (const answer of held) answer(); }
  }

  /** Ends all faults of this disk and of its store, except for the damage to single blocks. */
  repair(): void {
    this.latency = [0.05, 0.5];
    this.failing = 0;
    this.hangs = false;
    this.store?.repair();
  }

  /** Delivers a completion now, or after the disk has stopped hanging. */
  end(answer: () => void): void {
    if (this.#held === null) answer();
    else this.#held.push(answer);
  }

  /** Returns a random latency for the next operation, which reads these blocks. */
  delay(first = 0, blocks = 0): number {
    return this.#random.between(this.latency[0], this.latency[1]) +
      (this.surface.badAmong(first, blocks)?.delay ?? 0);
  }

  /**
   * Begins a write of `values`, starting at block `first`. Returns a function that completes the
   * write.
   */
  beginWrite(first: number, values: Int32Array, durable: boolean): Complete {
    const apply = (partly: boolean) => {
      const write = ++this.#writes;
      for (let i = 0; i < values.length; i++) {
        if (partly && this.#random.is(0.5)) continue;
        const value = this.cache[first + i] = this.surface.store(first + i, values[i]!);
        this.place.overwrite(first + i);
        this.#written[first + i] = write;
        if (durable || !this.#volatile) this.#keep(first + i, value, write);
      }
    };
    const entry: Interrupted = {
      crash: () => {
        if (this.#random.is(0.5)) apply(values.length > 1);
      },
    };
    this.#inFlight.add(entry);
    return (failed = false) => {
      this.#inFlight.delete(entry);
      if (failed) entry.crash(false);
      else apply(false);
    };
  }

  /**
   * Begins a flush. Calling the returned function makes the writes durable that had completed when
   * the flush began.
   */
  beginFlush(): Complete {
    if (!this.#volatile) return () => {};
    const blocks: number[] = [];
    const values: number[] = [];
    const writes: number[] = [];
    for (let block = 0; block < this.cache.length; block++) {
      if (this.#written[block] === this.#kept[block]) continue;
      blocks.push(block);
      values.push(this.cache[block]!);
      writes.push(this.#written[block]!);
    }
    return (failed = false) => {
      for (let i = 0; i < blocks.length && !failed; i++) {
        // A later flush or a durable write may already have stored a newer value.
        if (writes[i]! > this.#kept[blocks[i]!]!) this.#keep(blocks[i]!, values[i]!, writes[i]!);
      }
    };
  }

  /**
   * Randomly drops unflushed writes after a failed flush, as Linux does after reporting a writeback
   * error once. `may` says which blocks may be lost.
   */
  forget(may: (block: number) => boolean): void {
    for (let block = 0; block < this.cache.length; block++) {
      if (this.#written[block] === this.#kept[block] || !may(block) || this.#random.is(0.3)) {
        continue;
      }
      this.#revert(block);
    }
  }

  #revert(block: number): void {
    this.cache[block] = this.stable[block]!;
    this.#written[block] = this.#kept[block]!;
    this.surface.rot.delete(block);
  }

  #keep(block: number, value: number, write: number): void {
    this.stable[block] = value;
    this.#kept[block] = write;
  }

  /** Begins a metadata write. Returns a function that completes the write and makes it durable. */
  beginMetadata(offset: number, bytes: Uint8Array): Complete {
    const copy = bytes.slice();
    const begin = this.place.at(offset);
    const tear = (region: Uint8Array, random: SeededRandom) => {
      for (let at = 0; at < copy.length; at += SECTOR) {
        if (random.is(0.5)) region.set(copy.subarray(at, at + SECTOR), begin + at);
      }
    };
    const entry: Interrupted = {
      crash: (power) => {
        // If only the process is killed, the write is atomic. A power failure can tear it at sector
        // boundaries.
        if (power) tear(this.place.bytes, this.#random);
        else if (this.#random.is(0.5)) this.place.bytes.set(copy, begin);
      },
      tear,
    };
    this.#inFlight.add(entry);
    return (failed = false) => {
      this.#inFlight.delete(entry);
      if (failed) entry.crash(true);
      else this.place.bytes.set(copy, begin);
    };
  }

  /** Returns a copy of the metadata as a power failure at this moment could leave it. */
  afterPowerLoss(): Uint8Array {
    const bytes = this.place.bytes.slice();
    const random = new SeededRandom(this.#probeSeed++);
    for (const entry of this.#inFlight) entry.tear?.(bytes, random);
    return this.place.find(bytes);
  }

  /** Simulates the effect on the disk of a killed agent or, if `power` is true, of a power loss. */
  crash(power: boolean): void {
    const entries = [...this.#inFlight];
    this.#inFlight.clear();
    for (const entry of entries) entry.crash(power);
    this.store?.crash(power, this.#random);
    if (!power) return;
    for (let block = 0; block < this.cache.length; block++) {
      const value = this.cache[block]!;
      if (value !== this.stable[block] && this.#random.is(0.6)) {
        this.#revert(block);
      } else {
        this.#keep(block, value, this.#written[block]!);
      }
    }
  }
}
