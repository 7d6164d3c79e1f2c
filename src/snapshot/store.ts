/**
 * The snapshots of one replica. A read of a snapshot is either exact or fails:
 *
 * - A chunk is overwritten only after its copy, and then the entry for the copy, are durable.
 * - A snapshot enters the header only after the volume's disk has been flushed.
 * - A deleted snapshot is maintained until a header without it is durable.
 * - The header counts only while it shares a random *token* with the replica's superblock. The token
 *   is removed from the superblock before any write bypasses the store.
 */
import type { Cause, Fault } from "../base/causes.ts";
import type { SnapshotLabel, StoreReport } from "../wire/snapshot_frames.ts";
import { ChunkChecks } from "./chunk_checks.ts";
import { CHUNK_BYTES, MAX_SNAPSHOTS, slotOffset, slotsIn, type StoreHeader } from "./format.ts";
import { type SalvageHost, salvaging } from "./gaps.ts";
import { Medium, type Step, type Steps } from "./medium.ts";
import { BEFORE_DISCARD, BEFORE_RESYNC } from "./names.ts";
import { isSuspect } from "./provenance.ts";
import { SlotTable } from "./slot_table.ts";
import { BATCH_CHUNKS, type Outcome, type StoreIo } from "./types.ts";

/** A snapshot for which chunks are being preserved. */
export interface Snapshot {
  readonly serial: number;
  label: SnapshotLabel;
  state: "cut" | "flushed" | "ready" | "deleted";
  /** The callback to call when the snapshot's creation or deletion has finished. */
  waiter: Outcome | null;
}

/** What a store needs from the rest of the layer. */
export interface StoreHost extends SalvageHost {
  readonly volume: string;
  readonly io: StoreIo;
  /** Up to `most` different chunks that writes are waiting for. */
  wanted(most: number): number[];
  /** Waiting writes may be able to proceed. */
  progressed(): void;
  /** The list of snapshots or the state of the store has changed. */
  changed(): void;
  /** These snapshots were lost. */
  dropped(labels: readonly SnapshotLabel[], why: Fault): void;
  /** The store has failed. */
  failed(why: string, cause: Cause): void;
}

/** One store, from its opening until it fails. */
export class Store {
  readonly medium: Medium;
  readonly checks: ChunkChecks<Snapshot> = new ChunkChecks({
    port: () => this.#host.port,
    isOpen: () => this.#isOpen,
    drop: (snapshots, why) => this.#drop(snapshots, why),
    relabelled: () => {
      this.#host.changed();
      this.#save(() => {});
    },
  });
  table = new SlotTable(0);
  failure: string | null = null;
  /** The number of chunks that have been copied to the store. */
  copied = 0;
  readonly #host: StoreHost;
  /** In the order of their serial numbers. */
  #snapshots: Snapshot[] = [];
  #serial = 0;
  /** No snapshot includes a byte from this offset on. */
  #extent = 0;
  #tokens: readonly string[] = [];
  #isOpen = false;
  /** The disks may hold valid snapshots that are not being maintained, so all writes must wait. */
  #blocksAll = false;
  #isWorking = false;
  #saveWaiters: (() => void)[] = [];
  #rotationWaiters: (() => void)[] = [];
  #sweepAt = Infinity;

  constructor(host: StoreHost) {
    this.#host = host;
    this.medium = new Medium(host.io, (why) => this.fail(why));
  }

  /** The snapshots that can be read. */
  get ready(): Snapshot[] {
    return this.#snapshots.filter(({ state }) => state === "ready");
  }

  /** Whether no write has to wait for the store. */
  get isEmpty(): boolean {
    return this.#extent === 0 && !this.#blocksAll;
  }

  /** Whether the store is still being read or initialized. */
  get isOpening(): boolean {
    return !this.#isOpen && this.failure === null;
  }

  /** The state for the status and for the peer. */
  get report(): StoreReport {
    const rollback = this.#host.port.rollback();
    const history = this.#host.port.history();
    return {
      ...(rollback !== undefined && { rollback }),
      ...(history.copied && { copied: history.copied }),
      snapshots: this.ready.map(({ label }) =>
        isSuspect(label, history) ? { ...label, suspect: true } : label
      ),
      usedBytes: this.table.used * CHUNK_BYTES,
      sizeBytes: this.#isOpen ? this.table.slots * CHUNK_BYTES : 0,
      ...(this.failure !== null && { failure: this.failure }),
    };
  }

  /** Whether a snapshot with this name can be read. */
  has(name: string): boolean {
    for (const { state, label } of this.#snapshots) {
      if (state === "ready" && label.name === name) return true;
    }
    return false;
  }

  /** Begins to read the store. The volume must be open. */
  open(): void {
    this.#blocksAll = this.#host.port.token() !== undefined;
    this.medium.run(this.#opening());
  }

  /** The first chunk in a range of bytes that must not be overwritten yet, or -1. */
  firstUnsaved(offset: number, end: number): number {
    let chunk = Math.floor(offset / CHUNK_BYTES);
    if (this.#blocksAll) return chunk;
    const limit = Math.min(end, this.#extent);
    if (offset >= limit) return -1;
    const { serial } = this.#snapshots.at(-1)!;
    for (; chunk * CHUNK_BYTES < limit; chunk++) {
      if (this.table.find(chunk, serial) < 0) return chunk;
    }
    return -1;
  }

  /** Whether a range of bytes may be overwritten now. If so, it is recorded as changed. */
  allowsWrite(offset: number, end: number): boolean {
    if (this.firstUnsaved(offset, end) >= 0) return false;
    const newest = this.#snapshots.at(-1);
    // After a growth, a part of the last chunk can change without a copy.
    const tailEnd = Math.ceil(this.#extent / CHUNK_BYTES) * CHUNK_BYTES;
    if (offset >= this.#extent && offset < tailEnd) this.#host.port.cut();
    if (newest) this.table.markWritten(offset, Math.min(end, this.#extent), newest.serial);
    return true;
  }

  /** Why no snapshot with this name can be added now, or null. */
  refusal(name: string): string | null {
    if (!this.#isOpen) return this.failure ?? "the store is still being opened";
    const kept = this.#snapshots.filter(({ state }) => state !== "deleted");
    if (kept.some(({ label }) => label.name === name)) return `snapshot ${name} already exists`;
    return kept.length < MAX_SNAPSHOTS
      ? null
      : `the limit of ${MAX_SNAPSHOTS} snapshots is reached`;
  }

  /** Adds a snapshot of the disk as it is now. No write may be in progress. */
  add(label: SnapshotLabel, done: Outcome): void {
    const refusal = this.refusal(label.name);
    if (refusal !== null) return done(refusal);
    const snapshot: Snapshot = { serial: ++this.#serial, label, state: "cut", waiter: done };
    this.#keep([...this.#snapshots, snapshot]);
    this.#host.port.cut();
    this.medium.run(this.#committing(snapshot));
  }

  /** Deletes a snapshot that is ready. */
  delete(snapshot: Snapshot, done: Outcome): void {
    snapshot.state = "deleted";
    snapshot.waiter = done;
    this.#host.changed();
    this.work();
  }

  /** Drops the snapshots that read a chunk from this slot. */
  dropReaders(chunk: number, slot: number, why: Fault): void {
    this.#drop(this.#readers(chunk, slot), why);
  }

  /** Drops all snapshots without using the store again. Writes proceed once the token is gone. */
  fail(why: string, cause: Cause = "unknown"): void {
    if (this.failure !== null) return;
    const { port } = this.#host;
    const [all, ready] = [this.#snapshots, this.ready];
    this.#blocksAll = !this.isEmpty;
    this.failure = why;
    this.#isOpen = false;
    this.medium.stop();
    this.#keep([]);
    this.table = new SlotTable(0);
    for (const snapshot of all) snapshot.state = "deleted";
    this.#host.failed(why, cause);
    this.#host.dropped(ready.map(({ label }) => label), { cause, text: why });
    this.#host.changed();
    for (const snapshot of all) settle(snapshot, why);
    if (this.#blocksAll && !port.hasFailed()) port.setToken(undefined, () => this.#unblock());
  }

  /** Starts any I/O that has become necessary. */
  work(): void {
    if (this.#isWorking || !this.#isOpen) return;
    this.#isWorking = true;
    this.medium.run(this.#working());
  }

  *#opening(): Steps {
    const { io, port, volume } = this.#host;
    yield this.medium.opened();
    if (io.unusable !== null) return this.fail(io.unusable.text, io.unusable.cause);
    const header = slotsIn(io.bytes) > 0 ? yield* this.medium.readHeader() : null;
    // Never overwrite a store without this volume's header, because it may contain other data.
    if (header?.volume !== volume || this.#isForeign(header)) {
      const why = header === null
        ? "the store is not initialized, or its header is damaged"
        : header.volume === volume
        ? `the store is not initialized for this cluster, and holds snapshots of ${header.cluster}`
        : `the store belongs to volume ${header.volume}`;
      const cause = header === null || header.volume === volume
        ? "store-not-created"
        : "wrong-disk";
      io.reject({ cause, text: why });
      return this.fail(why, cause);
    }
    const problem = header.snapshots.length > 0 ? yield* this.#loading(header) : null;
    if (problem !== null) this.#host.dropped(header.snapshots.map(({ label }) => label), problem);
    if (this.#snapshots.length === 0) {
      if (this.#blocksAll) yield (next) => port.setToken(undefined, next);
      this.#unblock();
      this.table = new SlotTable(slotsIn(io.bytes));
      yield* this.medium.writeTable(this.table);
    }
    yield* this.#saving();
    this.#isOpen = true;
    this.#unblock();
    this.#host.changed();
    if (this.#snapshots.length > 0) yield this.#rotate;
  }

  /** The token still proves the owner after the cluster has been renamed. */
  #isForeign({ cluster, snapshots, tokens }: StoreHeader): boolean {
    const { io, port } = this.#host;
    return snapshots.length > 0 && cluster !== undefined && cluster !== io.cluster &&
      !tokens.includes(port.token() ?? "");
  }

  /** Returns the reason if the snapshots in the header are not valid. */
  *#loading({ tokens, slots, serial, snapshots }: StoreHeader): Steps<Fault | null> {
    const token = this.#host.port.token() ?? "";
    if (!tokens.includes(token)) {
      return {
        cause: "store-bypassed",
        text: "the replica may have been changed without the store",
      };
    }
    if (slotOffset(slots, slots) > this.#host.io.bytes) {
      return { cause: "store-damaged", text: "the store has been truncated" };
    }
    const table = new SlotTable(slots);
    if (!(yield* this.medium.readTable(table))) {
      return { cause: "store-damaged", text: "the index of the store is damaged" };
    }
    this.table = table;
    this.#tokens = [token];
    // Avoid reusing a serial number from the table, which may have entries of a snapshot that never
    // reached the header.
    this.#serial = Math.max(serial, table.highestSerial);
    this.#keep(snapshots.map((each) => ({ ...each, state: "ready", waiter: null })));
    this.#sweepAt = 0;
    return null;
  }

  *#committing(snapshot: Snapshot): Steps {
    yield [(next) => this.#host.port.flush(next), this.#rotate];
    if (snapshot.state === "cut") snapshot.state = "flushed";
    yield this.#save;
    if (snapshot.state === "deleted") return;
    snapshot.state = "ready";
    this.#host.changed();
    settle(snapshot, null);
  }

  /** Saves the header with a new token, so that an older copy of the disk or store is detected. */
  readonly #rotate: Step = (next) => {
    if (this.#rotationWaiters.push(next) === 1) this.medium.run(this.#rotating());
  };

  *#rotating(): Steps {
    const token = this.#host.io.randomId();
    this.#tokens = [...this.#tokens, token];
    yield this.#save;
    yield (next) => this.#host.port.setToken(token, next);
    this.#tokens = [token];
    yield this.#save;
    const waiter = this.#rotationWaiters.shift()!;
    if (this.#rotationWaiters.length > 0) this.medium.run(this.#rotating());
    waiter();
  }

  readonly #save: Step = (next) => {
    this.#saveWaiters.push(next);
    this.work();
  };

  /** The only sequence that writes to an open store or changes its table. */
  *#working(): Steps {
    for (;;) {
      if (this.#mustSave) yield* this.#saving();
      if (this.#sweepAt < this.table.slots) yield* this.#sweeping();
      const chunks = this.#host.wanted(BATCH_CHUNKS);
      const free = this.table.slots - this.table.used;
      if (chunks.length > 0 && free > 0) yield* this.#preserving(chunks.slice(0, free));
      else if (this.#mustSave || this.#sweepAt < this.table.slots) continue;
      else if (chunks.length > 0) {
        this.#drop([this.#leastValuable], { cause: "store-full", text: "the store is full" });
      } else break;
    }
    this.#isWorking = false;
  }

  get #mustSave(): boolean {
    return this.#saveWaiters.length > 0 || this.#snapshots.some(({ state }) => state === "deleted");
  }

  get #leastValuable(): Snapshot {
    const onlyCopies = [BEFORE_RESYNC, BEFORE_DISCARD];
    return this.#snapshots.find(({ label }) => !onlyCopies.includes(label.kind)) ??
      this.#snapshots[0]!;
  }

  *#saving(): Steps {
    const waiters = this.#saveWaiters.splice(0);
    const deleted = this.#snapshots.filter(({ state }) => state === "deleted");
    yield* this.medium.writeHeader({
      volume: this.#host.volume,
      ...(this.#host.io.cluster !== undefined && { cluster: this.#host.io.cluster }),
      slots: this.table.slots,
      tokens: this.#tokens,
      serial: this.#serial,
      snapshots: this.#snapshots.filter(({ state }) => state === "flushed" || state === "ready")
        .map(({ serial, label }) => ({ serial, label })),
    });
    this.#keep(this.#snapshots.filter((each) => !deleted.includes(each)));
    if (deleted.length > 0) this.#sweepAt = 0;
    this.#host.progressed();
    for (const snapshot of deleted) settle(snapshot, null);
    for (const waiter of waiters) waiter();
  }

  *#sweeping(): Steps {
    this.#sweepAt = this.table.sweep(this.#sweepAt, this.#snapshots.map(({ serial }) => serial));
    if (this.#sweepAt < this.table.slots) yield this.medium.pause();
    else this.#host.changed();
  }

  *#preserving(chunks: readonly number[]): Steps {
    const { medium, table } = this;
    const serial = this.#serial;
    const unreadable: number[] = [];
    yield chunks.map((chunk, i) =>
      medium.readChunk(chunk, 0, this.#extent, i, () => unreadable.push(chunk))
    );
    const gaps = new Map<number, number>();
    for (const [i, chunk] of chunks.entries()) {
      const isVoid = this.#host.port.damageIn(chunk * CHUNK_BYTES, CHUNK_BYTES) === "void";
      if (unreadable.includes(chunk)) this.#host.port.readFailed(chunk);
      else if (!isVoid) continue;
      const ids = this.#readers(chunk, -1).map(({ label }) => label.id);
      const salvage = { chunk, buffer: i, extent: this.#extent, ids };
      const gap = yield* salvaging(this.#host, medium, salvage);
      if (gap >= 0) gaps.set(chunk, gap);
    }
    for (const [i, chunk] of chunks.entries()) {
      if (gaps.get(chunk) !== undefined) continue;
      const bytes = this.#extent - chunk * CHUNK_BYTES;
      const crcs = () => this.#host.io.sums(medium.buffer(i).subarray(0, bytes));
      const written = () => table.writtenBetween(chunk, serial, Infinity);
      this.checks.begin({ chunk, readers: this.#readers(chunk, -1), crcs, written });
    }
    const slots = chunks.map((chunk, i) =>
      table.reserve(chunk, serial, medium.buffer(i), gaps.has(chunk))
    );
    this.copied += slots.length;
    yield medium.writeSlots(table, slots);
    // Only now may a header overwrite the buffers.
    for (const [chunk, gap] of gaps) yield* this.#markingIncomplete(chunk, gap);
    yield medium.writeEntries(table, slots);
    for (const slot of slots) table.publish(slot);
    this.#host.progressed();
  }

  /** The mark is durable before the gap is, so that no rollback begins that cannot finish. */
  *#markingIncomplete(chunk: number, offset: number): Steps {
    const fresh = this.#readers(chunk, -1)
      .filter(({ label }) => !label.suspect && offset < label.size);
    if (fresh.length === 0) return;
    for (const snapshot of fresh) {
      const { name } = snapshot.label = { ...snapshot.label, suspect: true };
      const text = `snapshot ${name} lacks the unreadable block at offset ${offset}`;
      this.#host.port.note("warning", "snapshot-incomplete", text, { snapshot: name, offset });
    }
    this.#host.changed();
    yield* this.#saving();
  }

  #readers(chunk: number, slot: number): Snapshot[] {
    return this.#snapshots.filter(({ serial }) => this.table.find(chunk, serial) === slot);
  }

  #drop(snapshots: readonly Snapshot[], why: Fault): void {
    const lost = snapshots.filter(({ state }) => state !== "deleted");
    for (const snapshot of lost) snapshot.state = "deleted";
    this.#host.dropped(lost.map(({ label }) => label), why);
    this.#host.changed();
    for (const snapshot of lost) settle(snapshot, why.text);
    this.work();
  }

  #keep(snapshots: Snapshot[]): void {
    this.#snapshots = snapshots;
    this.#extent = Math.max(0, ...snapshots.map(({ label }) => label.size));
  }

  #unblock(): void {
    this.#blocksAll = false;
    this.#host.progressed();
  }
}

function settle(snapshot: Snapshot, problem: string | null): void {
  const { waiter } = snapshot;
  snapshot.waiter = null;
  waiter?.(problem);
}
