/**
 * Holds writes back until the store has preserved the chunks that they overwrite, and places the
 * *cut* of a snapshot between two writes.
 *
 * The Primary submits each write to its disk and to the link in one step, so both replicas see the
 * same sequence. Each of them completes the writes before the cut, and only then starts those after
 * it. Neither replica waits for the other.
 */
import { CHUNK_BYTES } from "./format.ts";
import type { Store } from "./store.ts";
import type { Outcome } from "./types.ts";

/** A write, discard or zeroing that has not been submitted to the disk. */
export interface HeldWrite {
  readonly offset: number;
  readonly end: number;
  /** When the write began to wait. */
  readonly since: number;
  /** Submits the write to the disk. */
  start(): void;
  /** Completes the write with an error. */
  refuse(): void;
}

interface Cut {
  readonly since: number;
  readonly reached: Outcome;
  readonly later: HeldWrite[];
}

/** The writes of one replica on their way to its disk. */
export class WriteGate {
  /** The number of writes that have finished while a cut was waiting for them. */
  finishedBeforeCuts = 0;
  readonly #store: () => Store;
  #held: HeldWrite[] = [];
  #running = 0;
  #cut: Cut | null = null;

  constructor(store: () => Store) {
    this.#store = store;
  }

  /** Since when a write has been waiting for the store, or Infinity. */
  get heldSince(): number {
    return this.#held[0]?.since ?? Infinity;
  }

  /** Since when a cut has been waiting for earlier writes, or Infinity. */
  get cutSince(): number {
    return this.#cut?.since ?? Infinity;
  }

  /** If this returns true, the caller must submit the write. Otherwise it must call `hold`. */
  admits(offset: number, length: number): boolean {
    if (this.#cut !== null || !this.#store().allowsWrite(offset, offset + length)) return false;
    this.#running++;
    return true;
  }

  /** Queues a write that was not admitted. */
  hold(write: HeldWrite): void {
    (this.#cut?.later ?? this.#held).push(write);
    this.#store().work();
  }

  /** Calls `done` when a write to this range would start or fail, without writing anything. */
  whenUnshared(offset: number, end: number, since: number, done: () => void): void {
    if (this.#store().firstUnsaved(offset, end) < 0) return done();
    const start = () => {
      this.#running--;
      done();
    };
    this.hold({ offset, end, since, start, refuse: done });
  }

  /** A submitted write has finished. */
  finished(errno: number): void {
    this.#running--;
    if (this.#cut !== null) this.finishedBeforeCuts++;
    // A failed write aborts the waiting cut. The volume may repeat the write after the cut, so this
    // snapshot would lack a write that the peer's contains.
    if (errno !== 0) this.endCut("a write to the disk failed");
    else this.#reviewCut();
  }

  /** Calls `reached` when the disk holds all writes so far and no later one. */
  cut(now: number, reached: Outcome): void {
    if (this.#cut !== null) return reached("another snapshot is being taken");
    this.#cut = { since: now, reached, later: [] };
    this.#reviewCut();
  }

  /** Reports the result of a waiting cut, and lets the writes after it continue. */
  endCut(problem: string | null): void {
    const cut = this.#cut;
    if (cut === null) return;
    this.#cut = null;
    this.#held = this.#held.concat(cut.later);
    cut.reached(problem);
    this.release();
  }

  /** Submits the writes that no longer have to wait. */
  release(): void {
    const store = this.#store();
    this.#held = this.#held.filter((write) => {
      if (!store.allowsWrite(write.offset, write.end)) return true;
      this.#running++;
      write.start();
      return false;
    });
    this.#reviewCut();
    store.work();
  }

  /** Fails all waiting writes, because the disk is no longer used. */
  refuseAll(): void {
    const writes = [...this.#held.splice(0), ...this.#cut?.later.splice(0) ?? []];
    this.endCut("the disk has failed");
    for (const write of writes) write.refuse();
  }

  /** Up to `most` different chunks that must be preserved, those of the oldest writes first. */
  wanted(most: number): number[] {
    const store = this.#store();
    const chunks = new Set<number>();
    for (const { offset, end } of this.#held) {
      let chunk = store.firstUnsaved(offset, end);
      for (; chunk >= 0; chunk = store.firstUnsaved((chunk + 1) * CHUNK_BYTES, end)) {
        if (chunks.add(chunk).size === most) return [...chunks];
      }
    }
    return [...chunks];
  }

  #reviewCut(): void {
    if (this.#running === 0 && this.#held.length === 0) this.endCut(null);
  }
}
