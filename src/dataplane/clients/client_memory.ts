/**
 * Buffers for client requests.
 *
 * Each client has its own memory, so a client that reads its replies slowly does not delay the
 * others. Beyond that, clients borrow from a shared budget in order of arrival. READs use one half
 * and WRITEs the other, because the clients determine how long the buffers stay in use. If too
 * little is left to borrow, a WRITE is received in parts through its client's own memory.
 *
 * @module
 */
import { BufferPool, pieceSize } from "../memory/buffers.ts";
import { RequestKind } from "../../volume/types.ts";
import type { ClientShare, RequestOwner, RequestSlot } from "./requests.ts";

/**
 * Returned instead of a buffer if the request must wait. The connection is woken when it should
 * retry.
 */
export const LATER = -1;
/**
 * Returned instead of a buffer if the request must fail, because timed-out requests have occupied
 * the memory for too long.
 */
export const NEVER = -2;

/** The private memory of each client. It fits the largest request of the kernel's NBD client. */
const OWN_BYTES = 1 << 20;
/** The limit on the private memory of all clients together. */
const ALL_OWN_BYTES = 256 << 20;
/** The size of the shared budget from which clients borrow, in bytes. */
const BUDGET = 64 << 20;
/** The memory reserved for replication and resync. */
const REPLICATION_BYTES = 32 << 20;
const MAX_BUFFER_BYTES = 32 << 20;
/** The maximum number of bytes that one client may borrow, unless a single request is larger. */
const MAX_BORROWED = 16 << 20;
/** Reads may exceed the budget by this much while timed-out writes occupy it. */
const READ_BYTES = 8 << 20;

/** The private memory of each client, as a power of two, for this maximum number of clients. */
function ownBytes(clients: number): number {
  return Math.min(OWN_BYTES, 2 ** Math.floor(Math.log2(ALL_OWN_BYTES / clients)));
}

/**
 * Creates the buffer pool for clients and replication. Its pages become resident only when they are
 * used. It has twice the usable size, so that buffers held by a hung disk can be replaced.
 */
export function payloadPool(clients: number, extraBytes = 0): BufferPool {
  const bytes = BUDGET + REPLICATION_BYTES + clients * ownBytes(clients) + extraBytes;
  const range = Math.ceil(2 * bytes / MAX_BUFFER_BYTES) * MAX_BUFFER_BYTES;
  return new BufferPool(range, MAX_BUFFER_BYTES, bytes);
}

/**
 * One half of the shared budget: the bytes borrowed from it, and the connections waiting for it.
 */
class Loans {
  borrowed = 0;
  readonly waiting: RequestOwner[] = [];
}

function exceedsBorrowLimit({ borrowed }: ClientShare, size: number): boolean {
  return borrowed > 0 && borrowed + size > MAX_BORROWED;
}

/**
 * Allocates the buffers of a volume's clients from their private memory and from the shared budget.
 */
export class ClientMemory {
  /** The private memory of each client, in bytes. */
  readonly own: number;
  readonly #pool: BufferPool;
  /** The limit for all clients together, including their private memory. */
  readonly #maxBytes: number;
  /** Tells a waiting connection to retry. */
  readonly #wake: (connection: RequestOwner) => void;
  readonly #reads = new Loans();
  readonly #others = new Loans();
  /** The bytes held by requests that have timed out but that the volume has not finished. */
  #overdue = 0;
  /**
   * Whether a wait for the memory of timed-out requests has itself timed out, and none of them has
   * finished since.
   */
  #stuck = false;

  /** `pool` must come from {@linkcode payloadPool} with the same number of clients. */
  constructor(pool: BufferPool, clients: number, wake: (connection: RequestOwner) => void) {
    this.#pool = pool;
    this.own = ownBytes(clients);
    this.#maxBytes = BUDGET + clients * this.own;
    this.#wake = wake;
  }

  /** Whether a client that holds no buffers is waiting to borrow one. */
  get isContended(): boolean {
    return [...this.#reads.waiting, ...this.#others.waiting].some(({ share: { own, borrowed } }) =>
      own + borrowed === 0
    );
  }

  /** Returns a buffer for the request, or {@linkcode LATER} or {@linkcode NEVER}. */
  acquire(slot: RequestSlot, kind: RequestKind, length: number): number {
    const { connection } = slot;
    const { share } = connection;
    const reads = kind === RequestKind.Read;
    const size = pieceSize(length);
    const mayHave = share.own + size <= this.own && (reads || this.#overdue <= BUDGET);
    let buffer = mayHave ? this.#pool.acquire(length) : -1;
    if (buffer >= 0) {
      share.own += size;
      slot.borrowed = false;
      return buffer;
    }
    if (this.#stuck && this.#overdue + size > this.#budgetFor(kind)) return NEVER;
    // The client has borrowed its maximum, so some of its own requests must finish first.
    if (exceedsBorrowLimit(share, size)) return LATER;
    const loans = reads ? this.#reads : this.#others;
    buffer = this.#mayBorrow(connection, kind, size) ? this.#pool.acquire(length) : -1;
    if (buffer < 0) {
      if (!loans.waiting.includes(connection)) loans.waiting.push(connection);
      return LATER;
    }
    share.borrowed += size;
    loans.borrowed += size;
    slot.borrowed = true;
    return buffer;
  }

  /**
   * Whether a large WRITE should borrow one buffer for all its data. That is so if the buffer is
   * available, or depends only on this client or on the volume. If it depends on how fast other
   * clients send, the WRITE is received in parts.
   */
  shouldBorrow(connection: RequestOwner, length: number): boolean {
    const size = pieceSize(length);
    return exceedsBorrowLimit(connection.share, size) || this.#overdue > 0 ||
      this.#mayBorrow(connection, RequestKind.Write, size);
  }

  /** Frees the buffer of a request, if it has one. */
  release(slot: RequestSlot): void {
    if (slot.buffer < 0) return;
    this.#uncharge(slot);
    this.#pool.release(slot.buffer);
    slot.buffer = -1;
  }

  /** Removes a connection from the wait queues, and wakes the next one. */
  stopWaiting(connection: RequestOwner): void {
    for (const { waiting } of [this.#reads, this.#others]) {
      const at = waiting.indexOf(connection);
      if (at < 0) continue;
      waiting.splice(at, 1);
      this.wakeWaiters();
    }
  }

  /** Wakes the first connection in each wait queue, because memory may have become free. */
  wakeWaiters(): void {
    // This runs after every request, so it must not allocate.
    if (this.#reads.waiting.length > 0) this.#wake(this.#reads.waiting[0]!);
    if (this.#others.waiting.length > 0) this.#wake(this.#others.waiting[0]!);
  }

  /**
   * Replaces the buffer of a request, because the kernel may never return it. Returns -1 if none is
   * free.
   */
  replaceBuffer(slot: RequestSlot): number {
    const length = this.#pool.size(slot.buffer);
    this.#pool.writeOff(slot.buffer);
    const buffer = this.#pool.acquire(length);
    if (buffer < 0) return buffer;
    this.#pool.release(slot.buffer);
    slot.buffer = buffer;
    return buffer;
  }

  /** Records that a request has timed out while waiting for a buffer. */
  recordTimeout(): void {
    this.#stuck = this.#overdue > 0;
  }

  /**
   * Stops charging a timed-out request's buffer to its client. The volume still uses the buffer.
   */
  overdue(slot: RequestSlot): void {
    if (slot.buffer < 0) return;
    this.#uncharge(slot);
    this.#overdue += this.#pool.size(slot.buffer);
    // Waiting reads may now exceed the budget by `READ_BYTES`.
    this.wakeWaiters();
  }

  /** Frees the buffer of a timed-out request that the volume has finally finished. */
  ended({ buffer }: RequestSlot): void {
    this.#stuck = false;
    if (buffer < 0) return;
    this.#overdue -= this.#pool.size(buffer);
    this.#pool.release(buffer);
  }

  #budgetFor(kind: RequestKind): number {
    return BUDGET + (kind === RequestKind.Read && this.#overdue > 0 ? READ_BYTES : 0);
  }

  #mayBorrow(connection: RequestOwner, kind: RequestKind, size: number): boolean {
    const loans = kind === RequestKind.Read ? this.#reads : this.#others;
    const first = loans.waiting[0];
    return (first === undefined || first === connection) && loans.borrowed + size <= BUDGET / 2 &&
      this.#reads.borrowed + this.#others.borrowed + this.#overdue + size <=
        this.#budgetFor(kind) &&
      this.#pool.used + size <= this.#maxBytes;
  }

  #uncharge({ connection: { share }, buffer, kind, borrowed }: RequestSlot): void {
    const size = this.#pool.size(buffer);
    if (!borrowed) {
      share.own -= size;
      return;
    }
    share.borrowed -= size;
    (kind === RequestKind.Read ? this.#reads : this.#others).borrowed -= size;
  }
}
