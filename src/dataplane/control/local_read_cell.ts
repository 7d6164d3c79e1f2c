/**
 * The memory through which a relay reads the replica on its own node. It outlives the Workers of
 * both, which are restarted independently.
 */
import { PERMIT_BYTES, ReadPermit } from "../../attachment/read_permit.ts";
import { takeWritebackError } from "../../os/disk/writeback.ts";
import { LeaseCell } from "./lease_cell.ts";

const enum Word {
  IsClaimed,
  Descriptor,
  Readahead,
  Watch,
  HasLostWrites,
  Count,
}

/** The cell as plain data, which can be passed to a Worker. */
export type LocalReadMemory = Readonly<Record<"permit" | "lease" | "disk", SharedArrayBuffer>>;

/** Allocates the memory for one shared volume. */
export function localReadMemory(): LocalReadMemory {
  return {
    permit: new SharedArrayBuffer(PERMIT_BYTES),
    lease: new LeaseCell().buffer,
    disk: new SharedArrayBuffer(4 * Word.Count),
  };
}

/** One thread's view of the memory. */
export class LocalReadCell {
  readonly permit: ReadPermit;
  /** A copy of the Primary's lease, which the main thread writes. */
  readonly lease: LeaseCell;
  readonly #words: Int32Array;

  constructor({ permit, lease, disk }: LocalReadMemory) {
    this.permit = new ReadPermit(permit);
    this.lease = new LeaseCell(lease);
    this.#words = new Int32Array(disk);
  }

  /** Whether a data plane uses the cell. One that hangs keeps it, because it may resume. */
  get isClaimed(): boolean {
    return Atomics.load(this.#words, Word.IsClaimed) === 1;
  }

  /** The replica's descriptor, which is valid only while the permit is granted. */
  get fd(): number {
    return Atomics.load(this.#words, Word.Descriptor);
  }

  /** See `prepareCachedReads`. */
  get readahead(): number {
    return Atomics.load(this.#words, Word.Readahead);
  }

  /**
   * Whether a writeback of the replica has failed. Only the relay may call this. The kernel reports
   * the error once, so the cell remembers it for a restarted relay.
   */
  hasLostWrites(): boolean {
    const errno = takeWritebackError(Atomics.load(this.#words, Word.Watch));
    if (errno !== 0) Atomics.store(this.#words, Word.HasLostWrites, 1);
    return Atomics.load(this.#words, Word.HasLostWrites) === 1;
  }

  /** Makes the caller the only writer of the permit. Returns false if there is already one. */
  claim(fd: number, readahead: number, watchFd: number): boolean {
    if (Atomics.compareExchange(this.#words, Word.IsClaimed, 0, 1) !== 0) return false;
    this.permit.reset();
    Atomics.store(this.#words, Word.Descriptor, fd);
    Atomics.store(this.#words, Word.Readahead, readahead);
    Atomics.store(this.#words, Word.Watch, watchFd);
    Atomics.store(this.#words, Word.HasLostWrites, 0);
    return true;
  }

  /** Ends the claim. It must precede the closing of the descriptor. */
  release(): void {
    this.permit.revoke();
    Atomics.store(this.#words, Word.IsClaimed, 0);
  }
}
