/**
 * The damage that a replica remembers, apart from its dirty blocks.
 *
 * - A *lost* block is one that no replica can supply. A copy of it is *void* if it has missed a
 *   write, and is then never returned although it may be readable.
 * - A *disputed* block differs, and waits for an administrator's choice. Resyncs skip it.
 * - A *mismatched* block lies in a chunk that contradicts its seal, and that no copy could repair.
 *   Snapshots do not return it. Clients and resyncs use it, so the entry can never hide a write.
 *
 * The Primary maintains the list, and the Secondary stores a copy. A lost or disputed entry hides or
 * withholds a later write to its block, so its removal must be durable on all members before such a
 * write is acknowledged. The list is *settled* when that is so.
 */
import { blocksOf, type Runs } from "../../wire/block_frames.ts";
import { Copies, type Damage, DAMAGE_LIMITS } from "../../wire/integrity_frames.ts";
import type { DiskErrors } from "../integrity_types.ts";
import type { Annex } from "./annex.ts";
import { BLOCK_BYTES } from "./layout.ts";

const NO_ERRORS: DiskErrors = {
  readErrors: 0,
  corruptBlocks: 0,
  repairedBlocks: 0,
  lastErrorAt: 0,
};

/** The most ranges of mismatched blocks in memory, which bounds the cost of each change. */
const MOST_MISMATCHED = 1024;

/** The first block of a range of bytes, and the block after its last. */
export function blockSpan(offset: number, length: number): [first: number, end: number] {
  return [Math.floor(offset / BLOCK_BYTES), Math.ceil((offset + length) / BLOCK_BYTES)];
}

/** Changes take effect in memory at once, and `commit` stores and sends them. */
export class DamageList {
  errors: DiskErrors;
  /** Counts the disputed ranges that did not fit into the list. */
  overflows = 0;
  /** Sends the list to the Secondary. */
  onCommit: () => void = () => {};
  readonly #store: (annex: Annex, done: () => void) => void;
  readonly #lost = new Map<number, Copies>();
  #disputed: Runs = [];
  #mismatched: Runs = [];
  #unlisted = false;
  #hasChanged = false;
  #storedErrors: DiskErrors;
  #writes = 0;
  #waiting: (() => void)[] = [];
  #removals = 0;
  #settled = 0;

  constructor(annex: Annex | undefined, store: (annex: Annex, done: () => void) => void) {
    this.#store = store;
    this.errors = this.#storedErrors = annex?.errors ?? NO_ERRORS;
    if (annex !== undefined) this.#load(annex.damage, (copies) => copies);
  }

  get value(): Damage {
    return {
      lost: [...this.#lost].flat(),
      disputed: this.#disputed,
      unlisted: this.#unlisted,
      ...(this.#mismatched.length > 0 &&
        { mismatched: coarsened(this.#mismatched, DAMAGE_LIMITS.mismatched) }),
    };
  }

  get isEmpty(): boolean {
    return this.#lost.size === 0 && !this.hasDisputes && this.#mismatched.length === 0;
  }

  get hasDisputes(): boolean {
    return this.#disputed.length > 0 || this.#unlisted;
  }

  get disputedBlocks(): number {
    return blocksOf(this.#disputed);
  }

  /** The number of ranges that can still be disputed. */
  get roomForDisputes(): number {
    return DAMAGE_LIMITS.disputed - this.#disputed.length / 2;
  }

  /** More exact than the list in `value`, so that an overwrite can end each entry. */
  get mismatched(): Runs {
    return this.#mismatched;
  }

  /** The lost blocks from `first` to before `end`, in ascending order. */
  lostIn(first = 0, end = Infinity): number[] {
    return [...this.#lost.keys()].filter((block) => first <= block && block < end)
      .sort((a, b) => a - b);
  }

  /** The copies of a block that are not void. */
  copiesOf(block: number): Copies {
    return this.#lost.get(block) ?? Copies.Both;
  }

  /** Whether the local copy of any of these blocks is void. */
  isVoid(first: number, end = first + 1): boolean {
    return this.lostIn(first, end).some((block) => (this.copiesOf(block) & Copies.Own) === 0);
  }

  /** Whether any of these blocks is disputed. */
  isDisputed(first: number, end = first + 1): boolean {
    return overlaps(this.#disputed, first, end);
  }

  /** Whether any of these blocks is mismatched. */
  isMismatched(first: number, end = first + 1): boolean {
    return overlaps(this.#mismatched, first, end);
  }

  /** Whether any of these blocks has an entry. */
  lists(first: number, end = first + 1): boolean {
    return this.isDisputed(first, end) || this.isMismatched(first, end) ||
      this.lostIn(first, end).length > 0;
  }

  /** Records a lost block. Returns false if the list is full. */
  lose(block: number, copies = this.copiesOf(block)): boolean {
    if (!this.#lost.has(block) && this.#lost.size >= DAMAGE_LIMITS.lost) return false;
    this.#hasChanged ||= this.#lost.get(block) !== copies;
    this.#lost.set(block, copies);
    return true;
  }

  /** Records a disputed block. */
  dispute(block: number): void {
    if (this.isDisputed(block)) return;
    const runs = including(this.#disputed, block, block + 1);
    if (runs.length > 2 * DAMAGE_LIMITS.disputed) this.#overflow();
    else this.#setDisputed(runs);
  }

  /** Records mismatched blocks. */
  mismatch(first: number, end: number): void {
    this.#setMismatched(including(this.#mismatched, first, end));
  }

  /** Removes these blocks from the mismatched ones. */
  endMismatch(first: number, end = first + 1): void {
    if (first >= end || !this.isMismatched(first, end)) return;
    this.#setMismatched([
      ...clipped(this.#mismatched, 0, first),
      ...clipped(this.#mismatched, end),
    ]);
  }

  /** Removes these blocks from the lost and the disputed ones. */
  remove(first: number, end = first + 1): void {
    for (const block of this.lostIn(first, end)) {
      this.#lost.delete(block);
      this.unsettle();
    }
    this.endDispute(first, end);
  }

  /** Removes these blocks from the disputed ones. */
  endDispute(first: number, end: number): void {
    if (first >= end || !this.isDisputed(first, end)) return;
    const runs = [...clipped(this.#disputed, 0, first), ...clipped(this.#disputed, end)];
    // Ranges are never merged to save space, because a resync would skip the blocks between them.
    if (runs.splice(2 * DAMAGE_LIMITS.disputed).length > 0) this.#overflow();
    this.#setDisputed(runs);
    this.unsettle();
  }

  /** Records that every block that differs is in the list or dirty. */
  markComplete(): void {
    this.#hasChanged ||= this.#unlisted;
    this.#unlisted = false;
  }

  /** Replaces the list with that of the Primary. */
  adopt(damage: Damage): void {
    this.#load(damage, (copies) => (copies & Copies.Own) << 1 | (copies & Copies.Peer) >> 1);
    this.#hasChanged = true;
    this.commit();
  }

  /** Stores any change of the list or of `errors`. */
  commit(): void {
    if (!this.#hasChanged && this.errors === this.#storedErrors) return;
    if (this.#hasChanged) this.onCommit();
    this.#hasChanged = false;
    this.#storedErrors = this.errors;
    this.#store({ damage: this.value, errors: this.errors }, this.beginChange());
  }

  /** The list does not count as stored until the returned function has been called. */
  beginChange(): () => void {
    this.#writes++;
    return () => {
      if (--this.#writes <= 0) this.endWaiting();
    };
  }

  /** Calls `done` when all committed changes are durable on this replica, or its disk has failed. */
  whenStored(done: () => void): void {
    if (this.#writes === 0) done();
    else this.#waiting.push(done);
  }

  /** Calls the callbacks of `whenStored`. A failed disk never completes its writes. */
  endWaiting(): void {
    this.#writes = 0;
    for (const done of this.#waiting.splice(0)) done();
  }

  /** Whether all committed changes are durable on this replica. */
  get isStored(): boolean {
    return this.#writes === 0;
  }

  get isSettled(): boolean {
    return this.#settled === this.#removals;
  }

  /** Records that a member may still have an entry that this list lacks. */
  unsettle(): void {
    this.#removals++;
    this.#hasChanged = true;
  }

  /** The value for `flushed`, to be taken when a flush of all members begins. */
  get ticket(): number {
    return this.#writes === 0 ? this.#removals : 0;
  }

  flushed(ticket: number): void {
    this.#settled = Math.max(this.#settled, ticket);
  }

  #setDisputed(runs: Runs): void {
    this.#disputed = runs;
    this.#hasChanged = true;
  }

  #setMismatched(exact: Runs): void {
    const [runs, before] = [coarsened(exact, MOST_MISMATCHED), this.#mismatched];
    this.#hasChanged ||= runs.length !== before.length || runs.some((n, i) => n !== before[i]);
    this.#mismatched = runs;
  }

  #overflow(): void {
    this.overflows++;
    this.#hasChanged ||= !this.#unlisted;
    this.#unlisted = true;
  }

  #load(damage: Damage, view: (copies: Copies) => Copies): void {
    const { lost, disputed, unlisted, mismatched = [] } = damage;
    this.#mismatched = mismatched;
    this.#lost.clear();
    for (let i = 0; i < lost.length; i += 2) this.#lost.set(lost[i]!, view(lost[i + 1]!));
    this.#disputed = disputed;
    this.#unlisted = unlisted;
  }
}

function overlaps(runs: Runs, first: number, end: number): boolean {
  for (let i = 0; i < runs.length && runs[i]! < end; i += 2) {
    if (first < runs[i]! + runs[i + 1]!) return true;
  }
  return false;
}

/** Joins the closest runs until at most `most` remain, so that no block is forgotten. */
function coarsened(runs: Runs, most: number): Runs {
  if (runs.length <= 2 * most) return runs;
  const gapBefore = (i: number) => runs[i]! - runs[i - 2]! - runs[i - 1]!;
  const starts = Array.from({ length: runs.length / 2 - 1 }, (_, i) => 2 * i + 2)
    .sort((a, b) => gapBefore(b) - gapBefore(a)).slice(0, most - 1).sort((a, b) => a - b);
  return [0, ...starts].flatMap((from, i) => {
    const last = (starts[i] ?? runs.length) - 2;
    return [runs[from]!, runs[last]! + runs[last + 1]! - runs[from]!];
  });
}

/** These runs together with the blocks from `first` to before `end`. */
function including(runs: Runs, first: number, end: number): number[] {
  const all = [...clipped(runs, 0, first), first, end - first, ...clipped(runs, end)];
  const joined: number[] = [];
  for (let i = 0; i < all.length; i += 2) {
    if (i > 0 && all[i - 2]! + all[i - 1]! === all[i]) joined[joined.length - 1]! += all[i + 1]!;
    else joined.push(all[i]!, all[i + 1]!);
  }
  return joined;
}

/** The parts of these runs from block `first` to before `end`. */
export function clipped(runs: Runs, first: number, end = Infinity): number[] {
  const parts: number[] = [];
  for (let i = 0; i < runs.length; i += 2) {
    const [from, to] = [Math.max(first, runs[i]!), Math.min(end, runs[i]! + runs[i + 1]!)];
    if (from < to) parts.push(from, to - from);
  }
  return parts;
}
