/**
 * The activity log in memory, which determines the extents that may currently be written.
 *
 * **The problem.** A write goes to two disks at once. After a crash of the Primary, it may be on
 * either, both or neither, so the replicas differ in unknown places. Copying the whole volume would
 * take hours. Recording each block durably before its write would double the cost of every write.
 *
 * **The solution.** The log on the disk lists a bounded number of *extents* of 4 MiB in which
 * writes are allowed. Only the first write to an extent waits for the log, so frequently written
 * extents cost nothing. After a crash, all blocks of the listed extents are marked dirty and
 * copied.
 *
 * **An example** with a log of two slots.
 * 1. A client writes to extent 5. The write waits until a transaction has made the entry durable.
 *    The slot is `Entering` until then, and `Unstable` afterwards.
 * 2. Further writes to extent 5 begin at once. A write to extent 9 takes the second slot.
 * 3. A write to extent 2 finds no slot, and waits. Extent 5 has no write in progress, but its data
 *    may still be in a volatile cache on either node.
 * 4. Both disks are flushed, which makes the slot of extent 5 `Stable`. Extent 2 replaces it.
 * 5. The Primary loses power. The extents 2 and 9 are copied, which is 8 MiB for a volume of any
 *    size.
 *
 * **Invariants.**
 * - An extent is entered durably before its first write, local or replicated.
 * - An extent leaves only after a flush that began after its last write has succeeded.
 * - If the peer has not taken part in that flush, the written blocks become dirty bits. All dirty
 *   bits are durable before the extent leaves.
 *
 * A block that a client's write has made different on the two disks is therefore always in the log
 * or in the durable bitmap.
 *
 * One flush makes all idle extents replaceable, so random writes beyond the log need one flush for
 * many extents. Idle extents are also retired without need for their slots, because the resync
 * after a crash overwrites all logged extents without evidence of which side is right.
 */

import type { VolumeContext } from "../context.ts";
import type { DirtyBitmap } from "../disk/bitmap.ts";
import {
  BLOCK_BYTES,
  EXTENT_BLOCKS,
  EXTENT_BYTES,
  type Geometry,
  logTransactionOffset,
  META_PAGE_BYTES,
} from "../disk/layout.ts";
import { encodeTransaction, LOG_EMPTY, LOG_UPDATES_MAX } from "../disk/log_format.ts";
import type { RegionLock } from "../disk/region_lock.ts";
import type { BitmapWriter, WriteMetadata } from "../disk/writer.ts";
import type { Op } from "./operations.ts";
import { IdleSlots, SlotSet } from "./log_slots.ts";

const enum SlotState {
  Free = 0,
  /** The transaction that adds the extent is not durable yet. */
  Entering = 1,
  /** The extent may hold writes that are not durable on every replica. */
  Unstable = 2,
  /** The extent has been flushed and may be evicted. */
  Stable = 3,
}

const MAP_WORDS = EXTENT_BLOCKS / 32;

/** The callbacks from the activity log to the rest of the volume. */
export interface LogHost {
  /**
   * Starts a flush of the local disk and the connected peer, which ends with a call of
   * `logFlushed`.
   */
  startLogFlush(asOf: number): void;
  /** Called when the log entries for the operation's extents are durable. */
  logged(op: Op): void;
}

/** Tracks the extents that may be written now, and queues the writes to other extents. */
export class ActivityLog {
  #layout: Geometry;
  readonly #write: WriteMetadata;
  readonly #lock: RegionLock;
  readonly #host: LogHost;
  /** The peer's bitmap and its writer; null when the volume has no peer. */
  readonly #bitmap: DirtyBitmap | null;
  readonly #bitmapWriter: BitmapWriter | null;
  readonly #table: Int32Array;
  #slotOf: Int32Array;
  readonly #state: Uint8Array;
  readonly #inFlight: Uint16Array;
  readonly #ticket: Float64Array;
  /** For each slot, the value of `clock` when its last write finished. */
  readonly #lastDone: Float64Array;
  /** For each slot, 1024 bits that mark the blocks written since the extent was last flushed. */
  readonly #written: Uint32Array;
  /** The slots in the state `Unstable`. */
  readonly #unstable: SlotSet;
  readonly #free: number[];
  #stable = 0;
  #hand = 0;
  #clock = 0;
  #sequence: number;
  readonly #page = new Uint8Array(META_PAGE_BYTES);
  /**
   * The changed slots that no transaction has written yet. A *ticket* numbers the transaction that
   * will write a slot.
   */
  #updates: number[] = [];
  #openTicket = 1;
  #openCount = 0;
  #doneTicket = 0;
  #writing = false;
  readonly #waitingForTicket: Op[] = [];
  readonly #waitingForSlot: Op[] = [];
  #flushing = false;
  readonly #retiring = new IdleSlots();

  /** An empty log; `sequence` is that of the newest transaction on the disk. */
  constructor(context: VolumeContext, host: LogHost, sequence: number) {
    const { layout, hasPeer } = context;
    this.#layout = layout;
    this.#write = context.writeMetadata;
    this.#lock = context.lock;
    this.#host = host;
    this.#sequence = sequence;
    this.#bitmap = hasPeer ? context.bitmap : null;
    this.#bitmapWriter = hasPeer ? context.bitmapWriter : null;
    const slots = layout.logSlots;
    this.#table = new Int32Array(slots).fill(LOG_EMPTY);
    this.#slotOf = new Int32Array(layout.extents).fill(-1);
    this.#state = new Uint8Array(slots);
    this.#inFlight = new Uint16Array(slots);
    this.#ticket = new Float64Array(slots);
    this.#lastDone = new Float64Array(slots);
    this.#written = new Uint32Array(slots * MAP_WORDS);
    this.#unstable = new SlotSet(slots);
    this.#free = Array.from({ length: slots }, (_, i) => slots - 1 - i);
  }

  /** The memory usage in bytes. */
  get memory(): number {
    const slots = [this.#table, this.#state, this.#inFlight, this.#ticket, this.#lastDone];
    const all = [...slots, this.#written, this.#unstable.places, this.#slotOf];
    return all.reduce((sum, { byteLength }) => sum + byteLength, 0);
  }

  /** Counts finished writes. A flush covers the writes up to the value at its start. */
  get clock(): number {
    return this.#clock;
  }

  /** The value to store in the superblock's `logFrom` in order to empty the log on disk. */
  get logFrom(): number {
    return this.#sequence + 1;
  }

  /**
   * Pins the extents of the operation's current chunk. Returns true if their log entries are
   * already durable. Otherwise `host.logged(op)` is called later.
   */
  acquire(op: Op): boolean {
    if (!this.#tryAcquire(op)) {
      this.#waitingForSlot.push(op);
      this.requestFlush();
      return false;
    }
    if (op.ticket <= this.#doneTicket) return true;
    this.#waitingForTicket.push(op);
    this.#writeNext();
    return false;
  }

  /**
   * Unpins the extents of the current chunk, which must be written on all replicas or marked dirty.
   */
  release(op: Op): void {
    const done = ++this.#clock;
    const last = lastExtent(op);
    for (let extent = firstExtent(op); extent <= last; extent++) {
      const slot = this.#slotOf[extent]!;
      if (slot < 0 || this.#inFlight[slot] === 0) {
        throw new Error(`extent ${extent} left the activity log during a write`);
      }
      this.#inFlight[slot]!--;
      this.#lastDone[slot] = done;
    }
    if (this.#waitingForSlot.length > 0) this.requestFlush();
  }

  /** Removes an extent from the log soon, unless it is written meanwhile. */
  retire(extent: number): void {
    const slot = this.#slotOf[extent] ?? -1;
    if (slot >= 0) this.#retiring.set(slot, this.#lastDone[slot]!);
  }

  /** Retires idle extents. It must be called only on a Primary whose disk works. */
  tick(now: number): void {
    this.#retiring.sweep(now, this.#clock, this.#lastDone);
    if (this.#retiring.size === 0 || this.#writing || this.#flushing || this.#lock.isMoving) return;
    this.#emptyRetired();
  }

  #emptyRetired(): void {
    const batch: number[] = [];
    let isUnflushed = false;
    for (const [slot, lastDone] of this.#retiring) {
      const isIdle = this.#inFlight[slot] === 0 && this.#lastDone[slot] === lastDone;
      if (isIdle && this.#state[slot] === SlotState.Unstable) isUnflushed = true;
      else this.#retiring.delete(slot);
      if (!isIdle || this.#state[slot] !== SlotState.Stable) continue;
      this.#stable--;
      this.#slotOf[this.#table[slot]!] = -1;
      this.#table[slot] = LOG_EMPTY;
      this.#state[slot] = SlotState.Free;
      this.#free.push(slot);
      if (batch.push(slot) === LOG_UPDATES_MAX) break;
    }
    if (isUnflushed) this.requestFlush();
    if (batch.length === 0) return;
    this.#writing = true;
    this.#lock.share(() => this.#writeTransaction(batch, 0));
  }

  /** Whether an operation is waiting for a free slot. */
  get starved(): boolean {
    return this.#waitingForSlot.length > 0;
  }

  /** Completes a flush that `startLogFlush` requested. See {@linkcode flushed}. */
  logFlushed(asOf: number, peerCovered: boolean): void {
    this.#flushing = false;
    this.flushed(asOf, peerCovered);
  }

  /**
   * Handles a successful local flush that began when `clock` was `asOf`. Extents without later
   * writes become evictable. `peerCovered` means that the peer has flushed too, or that there is no
   * peer.
   */
  flushed(asOf: number, peerCovered: boolean): void {
    const idle: number[] = [];
    for (const slot of this.#unstable.slots) {
      if (this.#inFlight[slot] === 0 && this.#lastDone[slot]! <= asOf) idle.push(slot);
    }
    for (const slot of idle) {
      if (!peerCovered) this.#markDirty(slot);
      this.#written.fill(0, slot * MAP_WORDS, (slot + 1) * MAP_WORDS);
    }
    // All dirty bits, including earlier ones for writes that the peer missed, must be durable
    // before their extents can be evicted.
    if (this.#bitmapWriter === null) this.#makeEvictable(idle, asOf);
    else this.#bitmapWriter.flush(() => this.#makeEvictable(idle, asOf));
  }

  /** Marks as dirty, in memory, all written blocks that are not known to be durable on the peer. */
  markUnflushedDirty(): void {
    for (const slot of this.#unstable.slots) this.#markDirty(slot);
    for (let slot = 0; slot < this.#layout.logSlots; slot++) {
      if (this.#state[slot] === SlotState.Entering) this.#markDirty(slot);
    }
  }

  /** Drops the waiting operations, after a forced demotion or when the disk is detached. */
  abandon(): void {
    this.#waitingForTicket.length = 0;
    this.#waitingForSlot.length = 0;
  }

  /**
   * Empties the log in memory. The caller empties it on disk by storing `logFrom` in the
   * superblock.
   */
  reset(): void {
    const slots = this.#layout.logSlots;
    this.#table.fill(LOG_EMPTY);
    this.#slotOf.fill(-1);
    this.#state.fill(0);
    this.#inFlight.fill(0);
    this.#written.fill(0);
    this.#unstable.slots.length = 0;
    this.#free.length = 0;
    for (let slot = slots - 1; slot >= 0; slot--) this.#free.push(slot);
    this.#stable = 0;
    this.#retiring.clear();
    this.#updates = [];
    this.#openCount = 0;
    this.#waitingForTicket.length = 0;
    this.#waitingForSlot.length = 0;
    this.#flushing = false;
  }

  /** Adapts the log to a grown volume. The number of slots does not change. */
  grow(layout: Geometry): void {
    const slotOf = new Int32Array(layout.extents).fill(-1);
    slotOf.set(this.#slotOf);
    this.#slotOf = slotOf;
    this.#layout = layout;
  }

  /**
   * Rewrites the whole ring from the table in memory, to replace corrupted transactions or to move
   * the region. No other transaction may be in progress.
   */
  rewrite(done: () => void, left = this.#layout.logRing): void {
    if (left === 0) return done();
    const sequence = ++this.#sequence;
    encodeTransaction(this.#layout, sequence, this.#table, [], this.#page);
    this.#write(
      logTransactionOffset(this.#layout, sequence),
      this.#page,
      () => this.rewrite(done, left - 1),
    );
  }

  #markDirty(slot: number): void {
    const first = this.#table[slot]! * EXTENT_BLOCKS;
    this.#bitmap?.setMap(first, this.#written, slot * MAP_WORDS, MAP_WORDS);
  }

  #makeEvictable(idle: readonly number[], asOf: number): void {
    for (const slot of idle) {
      if (
        this.#state[slot] === SlotState.Unstable && this.#inFlight[slot] === 0 &&
        this.#lastDone[slot]! <= asOf
      ) {
        this.#unstable.delete(slot);
        this.#state[slot] = SlotState.Stable;
        this.#stable++;
      }
    }
    while (this.#waitingForSlot.length > 0) {
      const op = this.#waitingForSlot[0]!;
      if (!this.#tryAcquire(op)) {
        this.requestFlush();
        break;
      }
      this.#waitingForSlot.shift();
      if (op.ticket <= this.#doneTicket) this.#host.logged(op);
      else this.#waitingForTicket.push(op);
    }
    this.#writeNext();
  }

  /** Flushes the disks, unless that would make no extent evictable. */
  requestFlush(): void {
    if (this.#flushing) return;
    // A flush frees no slot while every extent has a write in progress. The next `release` tries
    // again.
    const useful = this.#unstable.slots.some((slot) => this.#inFlight[slot] === 0);
    if (!useful) return;
    this.#flushing = true;
    this.#host.startLogFlush(this.#clock);
  }

  #tryAcquire(op: Op): boolean {
    const first = firstExtent(op);
    const last = lastExtent(op);
    let missing = 0;
    let ownStable = 0;
    for (let extent = first; extent <= last; extent++) {
      const slot = this.#slotOf[extent]!;
      if (slot < 0) missing++;
      else if (this.#state[slot] === SlotState.Stable) ownStable++;
    }
    if (missing > 0) {
      // Slots are assigned in order of arrival, so that a waiting operation cannot starve.
      if (this.#waitingForSlot.length > 0 && this.#waitingForSlot[0] !== op) return false;
      if (missing > this.#free.length + this.#stable - ownStable) return false;
    }
    let ticket = 0;
    for (let extent = first; extent <= last; extent++) {
      const slot = this.#slotOf[extent]!;
      if (slot < 0) continue;
      if (this.#state[slot] === SlotState.Stable) {
        this.#state[slot] = SlotState.Unstable;
        this.#stable--;
        this.#unstable.add(slot);
      }
      this.#inFlight[slot]!++;
      ticket = Math.max(ticket, this.#ticket[slot]!);
    }
    for (let extent = first; missing > 0 && extent <= last; extent++) {
      if (this.#slotOf[extent]! >= 0) continue;
      ticket = Math.max(ticket, this.#enter(extent));
      missing--;
    }
    op.ticket = ticket;
    this.#markWritten(op);
    return true;
  }

  #enter(extent: number): number {
    const slot = this.#free.pop() ?? this.#evict();
    this.#table[slot] = extent;
    this.#slotOf[extent] = slot;
    this.#state[slot] = SlotState.Entering;
    this.#inFlight[slot] = 1;
    if (this.#openCount === LOG_UPDATES_MAX) {
      this.#openTicket++;
      this.#openCount = 0;
    }
    this.#openCount++;
    this.#updates.push(slot);
    this.#ticket[slot] = this.#openTicket;
    const spare = this.#free.length + this.#stable;
    if (this.#layout.logSlots < this.#layout.extents && spare < this.#layout.logSlots >>> 3) {
      this.requestFlush();
    }
    return this.#openTicket;
  }

  #evict(): number {
    const slots = this.#layout.logSlots;
    for (let i = 0; i < slots; i++) {
      const slot = this.#hand;
      this.#hand = (this.#hand + 1) % slots;
      if (this.#state[slot] === SlotState.Stable) {
        this.#stable--;
        this.#slotOf[this.#table[slot]!] = -1;
        return slot;
      }
    }
    throw new Error("the activity log has no replaceable extent, though it counted one");
  }

  #markWritten(op: Op): void {
    const from = op.offset + op.chunkOffset;
    const firstBlock = Math.floor(from / BLOCK_BYTES);
    const lastBlock = Math.floor((from + op.chunkLength - 1) / BLOCK_BYTES);
    for (let block = firstBlock; block <= lastBlock; block++) {
      const slot = this.#slotOf[Math.floor(block / EXTENT_BLOCKS)]!;
      const bit = block % EXTENT_BLOCKS;
      this.#written[slot * MAP_WORDS + (bit >>> 5)]! |= 1 << (bit & 31);
    }
  }

  /** Writes one transaction at a time. The extents that are added meanwhile share the next one. */
  #writeNext(): void {
    if (this.#writing || this.#updates.length === 0) return;
    this.#writing = true;
    this.#lock.share(() => this.#writeBatch());
  }

  #writeBatch(): void {
    const batch = this.#updates.splice(0, LOG_UPDATES_MAX);
    if (batch.length === 0) {
      // There is nothing to write, because the log was reset while the metadata region was being
      // moved.
      this.#writing = false;
      this.#lock.unshare();
      return;
    }
    const ticket = this.#ticket[batch[0]!]!;
    if (ticket === this.#openTicket) {
      this.#openTicket++;
      this.#openCount = 0;
    }
    this.#writeTransaction(batch, ticket);
  }

  #writeTransaction(batch: readonly number[], ticket: number): void {
    const sequence = ++this.#sequence;
    encodeTransaction(this.#layout, sequence, this.#table, batch, this.#page);
    this.#write(logTransactionOffset(this.#layout, sequence), this.#page, () => {
      this.#writing = false;
      this.#lock.unshare();
      if (ticket > this.#doneTicket) this.#doneTicket = ticket;
      for (const slot of batch) {
        if (this.#state[slot] === SlotState.Entering && this.#ticket[slot] === ticket) {
          this.#state[slot] = SlotState.Unstable;
          this.#unstable.add(slot);
        }
      }
      const ready: Op[] = [];
      let kept = 0;
      for (const op of this.#waitingForTicket) {
        if (op.ticket <= this.#doneTicket) ready.push(op);
        else this.#waitingForTicket[kept++] = op;
      }
      this.#waitingForTicket.length = kept;
      for (const op of ready) this.#host.logged(op);
      this.#writeNext();
    });
  }
}

function firstExtent(op: Op): number {
  return Math.floor((op.offset + op.chunkOffset) / EXTENT_BYTES);
}

function lastExtent(op: Op): number {
  return Math.floor((op.offset + op.chunkOffset + op.chunkLength - 1) / EXTENT_BYTES);
}
