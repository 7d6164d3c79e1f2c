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

/** Instead of a buffer: not now; the connection is told when to try again. */
export const LATER = -1;
/** Instead of a buffer: requests that the volume does not end have the memory, for too long already. */
export const NEVER = -2;

/** A client's own memory, bytes: the largest request of the kernel's client. */
const OWN_BYTES = 1 << 20;
/** What all clients have of their own, at most, bytes. */
const ALL_OWN_BYTES = 256 << 20;
/** What clients may borrow, bytes. */
const BUDGET = 64 << 20;
/** What is left for replication and resync, bytes. */
const REPLICATION_BYTES = 32 << 20;
const LARGEST_BUFFER = 32 << 20;
/** What one client may borrow, bytes, unless a single request is longer. */
const MOST_BORROWED = 16 << 20;
/** What reads may have beyond the budget while writes that nobody ends fill it, bytes. */
const READ_BYTES = 8 << 20;

/** Bytes that each of so many clients has of its own: a power of two. */
function ownBytes(clients: number): number {
  return Math.min(OWN_BYTES, 2 ** Math.floor(Math.log2(ALL_OWN_BYTES / clients)));
}

/**
 * Memory for the payloads of so many clients and of replication: an address range, of which what was used
 * once is resident. Half of it stands in for what a disk that hangs may keep.
 */
export function payloadPool(clients: number, extraBytes = 0): BufferPool {
  const bytes = BUDGET + REPLICATION_BYTES + clients * ownBytes(clients) + extraBytes;
  const range = Math.ceil(2 * bytes / LARGEST_BUFFER) * LARGEST_BUFFER;
  return new BufferPool(range, LARGEST_BUFFER, bytes);
}

/** What is borrowed for one purpose, of half the budget, and who waits for more. */
class Loans {
  borrowed = 0;
  readonly waiting: RequestOwner[] = [];
}

function isGreedy({ borrowed }: ClientShare, size: number): boolean {
  return borrowed > 0 && borrowed + size > MOST_BORROWED;
}

/** The buffers of all clients of a volume: each client's own, and a common budget. */
export class ClientMemory {
  /** Bytes that each client has of its own. */
  readonly own: number;
  readonly #pool: BufferPool;
  /** What clients may have in all, their own included. */
  readonly #most: number;
  /** Tells a connection that its turn has come. */
  readonly #wake: (connection: RequestOwner) => void;
  readonly #reads = new Loans();
  readonly #others = new Loans();
  /** Bytes that the volume still has of requests that their clients have got an error for. */
  #overdue = 0;
  /** Somebody has waited for them in vain, and none has ended since. */
  #stuck = false;

  /** `pool`: of {@linkcode payloadPool}, for as many clients. */
  constructor(pool: BufferPool, clients: number, wake: (connection: RequestOwner) => void) {
    this.#pool = pool;
    this.own = ownBytes(clients);
    this.#most = BUDGET + clients * this.own;
    this.#wake = wake;
  }

  /** Somebody has nothing and waits for a buffer that is larger than its own memory. */
  get crowded(): boolean {
    return [...this.#reads.waiting, ...this.#others.waiting].some(({ share: { own, borrowed } }) =>
      own + borrowed === 0
    );
  }

  /** A buffer for a request of this kind, {@linkcode LATER} or {@linkcode NEVER}. */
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
    if (this.#stuck && this.#overdue + size > this.#mostOf(kind)) return NEVER;
    // Its own answers have to leave first.
    if (isGreedy(share, size)) return LATER;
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
   * Whether a client gets a buffer for a WRITE that is larger than its own memory, now or when its own answers
   * have left, or the volume ends what it has; else that depends on how fast others send.
   */
  lends(connection: RequestOwner, length: number): boolean {
    const size = pieceSize(length);
    return isGreedy(connection.share, size) || this.#overdue > 0 ||
      this.#mayBorrow(connection, RequestKind.Write, size);
  }

  /** A request needs its buffer no more. */
  release(slot: RequestSlot): void {
    if (slot.buffer < 0) return;
    this.#giveBack(slot);
    this.#pool.release(slot.buffer);
    slot.buffer = -1;
  }

  /** This connection waits for no buffer any more, whether it got one or not: the next one's turn. */
  waitsNoMore(connection: RequestOwner): void {
    for (const { waiting } of [this.#reads, this.#others]) {
      const at = waiting.indexOf(connection);
      if (at < 0) continue;
      waiting.splice(at, 1);
      this.free();
    }
  }

  /** A buffer became free. */
  free(): void {
    // After every request: nothing is allocated here.
    if (this.#reads.waiting.length > 0) this.#wake(this.#reads.waiting[0]!);
    if (this.#others.waiting.length > 0) this.#wake(this.#others.waiting[0]!);
  }

  /** Gives a request another buffer, since the kernel may keep its own; -1: there is none. */
  renew(slot: RequestSlot): number {
    const length = this.#pool.size(slot.buffer);
    this.#pool.lose(slot.buffer);
    const buffer = this.#pool.acquire(length);
    if (buffer < 0) return buffer;
    this.#pool.release(slot.buffer);
    slot.buffer = buffer;
    return buffer;
  }

  /** A request has waited for a buffer for as long as it may. */
  inVain(): void {
    this.#stuck = this.#overdue > 0;
  }

  /** The client has an error for a request, and the volume still has its buffer, if it has one. */
  overdue(slot: RequestSlot): void {
    if (slot.buffer < 0) return;
    this.#giveBack(slot);
    this.#overdue += this.#pool.size(slot.buffer);
    // Reads may have a little more from now on.
    this.free();
  }

  /** The volume has ended such a request after all. */
  ended({ buffer }: RequestSlot): void {
    this.#stuck = false;
    if (buffer < 0) return;
    this.#overdue -= this.#pool.size(buffer);
    this.#pool.release(buffer);
  }

  #mostOf(kind: RequestKind): number {
    return BUDGET + (kind === RequestKind.Read && this.#overdue > 0 ? READ_BYTES : 0);
  }

  #mayBorrow(connection: RequestOwner, kind: RequestKind, size: number): boolean {
    const loans = kind === RequestKind.Read ? this.#reads : this.#others;
    const first = loans.waiting[0];
    return (first === undefined || first === connection) && loans.borrowed + size <= BUDGET / 2 &&
      this.#reads.borrowed + this.#others.borrowed + this.#overdue + size <= this.#mostOf(kind) &&
      this.#pool.used + size <= this.#most;
  }

  #giveBack({ connection: { share }, buffer, kind, borrowed }: RequestSlot): void {
    const size = this.#pool.size(buffer);
    if (!borrowed) {
      share.own -= size;
      return;
    }
    share.borrowed -= size;
    (kind === RequestKind.Read ? this.#reads : this.#others).borrowed -= size;
  }
}
