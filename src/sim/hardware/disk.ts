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

/** Unit of power-safe writing, bytes. */
const SECTOR = 512;
/** errno of a disk that is full. */
export const ENOSPC = 28;
/** errno of a disk that is broken. */
export const EIO = 5;

/** What a used disk holds in every block: no write ever had this value. */
export const GARBAGE = -1;

/** Something under way that a crash interrupts. */
interface Interrupted {
  /** Carries out a part of it. */
  crash(power: boolean): void;
  /** Carries out a part of a metadata write, on a copy of the region. */
  tear?(region: Uint8Array, chance: SeededRandom): void;
}

/** Ends an operation: wholly done, or `failed`, which may leave a part of it done. */
export type Complete = (failed?: boolean) => void;

/** What survives its machine's agent. */
export class Disk {
  /** As reads see it. */
  cache: Int32Array;
  /** As it is found after a loss of power. */
  stable: Int32Array;
  readonly place: MetadataPlace;
  /** The snapshot store of the replica, which is another disk of the same machine. */
  store: StoreDisk | null = null;
  /** By block: number of the write that made its content, in the cache and on the medium. */
  #written: Uint32Array;
  #kept: Uint32Array;
  #writes = 0;
  readonly #volatile: boolean;
  readonly #chance: SeededRandom;
  readonly #underWay = new Set<Interrupted>();
  /** Seeds draws that must not change what happens. */
  #looks = 1;
  /** errno of operations from now on: of all of them, or of those that need room; 0: it works. */
  failing = 0;
  /** Only reads fail. */
  onlyReads = false;
  /** `VolumeInit.cacheLost`, as the node remembers it beside the disk. */
  lostCache = false;
  /** What has ended since it answers nothing; null: it answers. */
  #held: (() => void)[] | null = null;
  /** Milliseconds that operations take, least and most. */
  latency: readonly [number, number] = [0.05, 0.5];

  /** A disk of zeroes with a formatted metadata region. */
  constructor(
    readonly replicaId: string,
    blocks: number,
    place: MetadataPlace,
    volatileCache: boolean,
    chance: SeededRandom,
  ) {
    this.cache = new Int32Array(blocks);
    this.stable = new Int32Array(blocks);
    this.place = place;
    this.#written = new Uint32Array(blocks);
    this.#kept = new Uint32Array(blocks);
    this.#volatile = volatileCache;
    this.#chance = chance;
  }

  /** Holds what the other one holds now, as far as there is room: its files were copied. */
  copy({ cache }: Disk): void {
    this.cache.set(cache.subarray(0, this.cache.length));
    this.stable.set(this.cache);
  }

  /** Whether completed writes may be lost with the power. */
  get volatileCache(): boolean {
    return this.#volatile;
  }

  /** The metadata region as a start finds it. */
  get metadata(): Uint8Array {
    return this.place.find();
  }

  /** Has at least so many blocks, of anything, and so many bytes of metadata, from now on. */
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

  /** How an operation ends now; one that writes may need room that a full disk does not have. */
  errnoOf(what: "read" | "write" | "flush"): number {
    const spared = this.failing === ENOSPC ? what !== "write" : this.onlyReads && what !== "read";
    return spared ? 0 : this.failing;
  }

  /** Whether it answers nothing. */
  get hangs(): boolean {
    return this.#held !== null;
  }

  /** It answers nothing from now on, or all that it owes. */
  set hangs(hangs: boolean) {
    const held = this.#held ?? [];
    this.#held = hangs ? held : null;
    if (!hangs) { for (const answer of held) answer(); }
  }

  /** Ends all faults of this disk and of its store. */
  repair(): void {
    this.latency = [0.05, 0.5];
    this.failing = 0;
    this.hangs = false;
    this.store?.repair();
  }

  /** An operation is to end: now, or when it answers again. */
  end(answer: () => void): void {
    if (this.#held === null) answer();
    else this.#held.push(answer);
  }

  /** How long the next operation takes. */
  delay(): number {
    return this.#chance.between(this.latency[0], this.latency[1]);
  }

  /** Begins to write `values` from block `first` on; the returned function completes it. */
  beginWrite(first: number, values: Int32Array, durable: boolean): Complete {
    const apply = (partly: boolean) => {
      const write = ++this.#writes;
      for (let i = 0; i < values.length; i++) {
        if (partly && this.#chance.is(0.5)) continue;
        this.cache[first + i] = values[i]!;
        this.place.overwrite(first + i);
        this.#written[first + i] = write;
        if (durable || !this.#volatile) this.#keep(first + i, values[i]!, write);
      }
    };
    const entry: Interrupted = {
      crash: () => {
        if (this.#chance.is(0.5)) apply(values.length > 1);
      },
    };
    this.#underWay.add(entry);
    return (failed = false) => {
      this.#underWay.delete(entry);
      if (failed) entry.crash(false);
      else apply(false);
    };
  }

  /** Begins a flush: what is complete now is stable once the returned function says so. */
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
        // Another flush may have ended that began later, or a write that went to the medium itself.
        if (writes[i]! > this.#kept[blocks[i]!]!) this.#keep(blocks[i]!, values[i]!, writes[i]!);
      }
    };
  }

  /**
   * After a failed flush: what was complete and not stable yet may be gone, as a kernel reports once that
   * it could not write a page and keeps it no longer. `may`: whether this block may be lost.
   */
  forget(may: (block: number) => boolean): void {
    for (let block = 0; block < this.cache.length; block++) {
      if (this.#written[block] === this.#kept[block] || !may(block) || this.#chance.is(0.3)) {
        continue;
      }
      this.cache[block] = this.stable[block]!;
      this.#written[block] = this.#kept[block]!;
    }
  }

  #keep(block: number, value: number, write: number): void {
    this.stable[block] = value;
    this.#kept[block] = write;
  }

  /** Begins to write metadata; the returned function completes it, durably. */
  beginMetadata(offset: number, bytes: Uint8Array): Complete {
    const copy = bytes.slice();
    const begin = this.place.at(offset);
    const tear = (region: Uint8Array, chance: SeededRandom) => {
      for (let at = 0; at < copy.length; at += SECTOR) {
        if (chance.is(0.5)) region.set(copy.subarray(at, at + SECTOR), begin + at);
      }
    };
    const entry: Interrupted = {
      crash: (power) => {
        // A killed process leaves a write done or not; lost power may tear it between sectors.
        if (power) tear(this.place.bytes, this.#chance);
        else if (this.#chance.is(0.5)) this.place.bytes.set(copy, begin);
      },
      tear,
    };
    this.#underWay.add(entry);
    return (failed = false) => {
      this.#underWay.delete(entry);
      if (failed) entry.crash(true);
      else this.place.bytes.set(copy, begin);
    };
  }

  /** A copy of the metadata as a loss of power would leave them now. */
  afterPowerLoss(): Uint8Array {
    const bytes = this.place.bytes.slice();
    const chance = new SeededRandom(this.#looks++);
    for (const entry of this.#underWay) entry.tear?.(bytes, chance);
    return this.place.find(bytes);
  }

  /** The agent was killed or the power was lost. */
  crash(power: boolean): void {
    const entries = [...this.#underWay];
    this.#underWay.clear();
    for (const entry of entries) entry.crash(power);
    this.store?.crash(power, this.#chance);
    if (!power) return;
    for (let block = 0; block < this.cache.length; block++) {
      const value = this.cache[block]!;
      if (value !== this.stable[block] && this.#chance.is(0.6)) {
        this.cache[block] = this.stable[block]!;
        this.#written[block] = this.#kept[block]!;
      } else {
        this.#keep(block, value, this.#written[block]!);
      }
    }
  }
}
