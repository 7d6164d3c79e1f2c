/**
 * The pending operations of an engine. They are stored as columns of typed arrays, so starting and
 * finishing an operation allocates no memory.
 *
 * @module
 */

/**
 * The kinds of operations. Disk operations must come first, because they are recognized by their
 * range.
 */
export const KIND = {
  READ: 1,
  WRITE: 2,
  FLUSH: 3,
  FALLOCATE: 4,
  RECV: 5,
  RECV_ALL: 6,
  SEND: 7,
  ACCEPT: 8,
  CONNECT: 9,
  POLL: 10,
  /** Like SEND, but the second piece is a range of a file. */
  SEND_FILE: 11,
} as const;

/** Marks the end of a list of slots. */
export const NO_SLOT = -1;

/** An operation fails with EINTR or EAGAIN after this many attempts without progress. */
const MAX_RETRIES = 100;

/** Each row, called a slot, holds one operation. */
export class OpTable {
  /** A value of KIND, or 0 for a free slot. */
  kind = new Uint8Array(0);
  /** 1 when the operation was canceled and must not be started again. */
  canceled = new Uint8Array(0);
  /** The number of retries since the operation last made progress. */
  retries = new Uint8Array(0);
  fd = new Int32Array(0);
  tag = new Int32Array(0);
  /** The RWF_* flags of a write, the mode of a fallocate, or the file descriptor of a SEND_FILE. */
  flags = new Int32Array(0);
  /** Next slot in a FIFO or in the free list. */
  next = new Int32Array(0);
  address = new Float64Array(0);
  /** The length of the first buffer, or of the range of a fallocate. */
  length = new Float64Array(0);
  /** The second buffer of a send or receive. */
  addressB = new Float64Array(0);
  lengthB = new Float64Array(0);
  /** The number of bytes transferred so far. */
  done = new Float64Array(0);
  /** Byte position in the file. */
  position = new Float64Array(0);

  /** The number of allocated slots. */
  inUse = 0;
  #free = NO_SLOT;

  get capacity(): number {
    return this.kind.length;
  }

  /** Allocates a slot, and doubles the table if it is full. */
  acquire(kind: number, fd: number, tag: number): number {
    if ((tag | 0) !== tag || tag < 0) {
      throw new RangeError(`tag ${tag} is not a whole number from 0 to 2^31 - 1`);
    }
    if (this.#free === NO_SLOT) this.#grow();
    const slot = this.#free;
    this.#free = this.next[slot]!;
    this.inUse++;
    this.kind[slot] = kind;
    this.canceled[slot] = 0;
    this.retries[slot] = 0;
    this.fd[slot] = fd;
    this.tag[slot] = tag;
    this.flags[slot] = 0;
    this.next[slot] = NO_SLOT;
    this.lengthB[slot] = 0;
    this.done[slot] = 0;
    return slot;
  }

  release(slot: number): void {
    if (this.kind[slot] === 0) throw new Error(`operation slot ${slot} was released twice`);
    this.kind[slot] = 0;
    this.inUse--;
    this.next[slot] = this.#free;
    this.#free = slot;
  }

  /** Counts an attempt without progress, and returns whether another one may follow. */
  mayRetry(slot: number): boolean {
    return this.canceled[slot] === 0 && ++this.retries[slot]! < MAX_RETRIES;
  }

  isSend(slot: number): boolean {
    return this.kind[slot] === KIND.SEND || this.kind[slot] === KIND.SEND_FILE;
  }

  /** True for a SEND_FILE whose header has been sent, so that the file data comes next. */
  isFileDue(slot: number): boolean {
    return this.kind[slot] === KIND.SEND_FILE && this.done[slot]! >= this.length[slot]!;
  }

  /** Returns the number of bytes that a send operation has not transmitted yet. */
  remaining(slot: number): number {
    return this.length[slot]! + this.lengthB[slot]! - this.done[slot]!;
  }

  #grow(): void {
    const before = this.kind.length;
    const after = Math.max(256, before * 2);
    const bytes = (old: Uint8Array) => {
      const grown = new Uint8Array(after);
      grown.set(old);
      return grown;
    };
    const ints = (old: Int32Array) => {
      const grown = new Int32Array(after);
      grown.set(old);
      return grown;
    };
    const floats = (old: Float64Array) => {
      const grown = new Float64Array(after);
      grown.set(old);
      return grown;
    };
    this.kind = bytes(this.kind);
    this.canceled = bytes(this.canceled);
    this.retries = bytes(this.retries);
    this.fd = ints(this.fd);
    this.tag = ints(this.tag);
    this.flags = ints(this.flags);
    this.next = ints(this.next);
    this.address = floats(this.address);
    this.length = floats(this.length);
    this.addressB = floats(this.addressB);
    this.lengthB = floats(this.lengthB);
    this.done = floats(this.done);
    this.position = floats(this.position);
    for (let slot = after - 1; slot >= before; slot--) {
      this.next[slot] = this.#free;
      this.#free = slot;
    }
  }
}

/** A queue of slots, linked through {@link OpTable.next}. */
export class SlotFifo {
  /** First slot, or NO_SLOT. */
  head = NO_SLOT;
  #tail = NO_SLOT;

  push(ops: OpTable, slot: number): void {
    ops.next[slot] = NO_SLOT;
    if (this.head === NO_SLOT) this.head = slot;
    else ops.next[this.#tail] = slot;
    this.#tail = slot;
  }

  /** Removes and returns the first slot, or returns NO_SLOT. */
  shift(ops: OpTable): number {
    const slot = this.head;
    if (slot !== NO_SLOT) this.head = ops.next[slot]!;
    return slot;
  }

  /**
   * Detaches all slots after `slot` and returns the first of them. NO_SLOT detaches the whole
   * queue.
   */
  cutAfter(ops: OpTable, slot: number): number {
    let rest = this.head;
    if (slot === NO_SLOT) {
      this.head = NO_SLOT;
    } else {
      rest = ops.next[slot]!;
      ops.next[slot] = NO_SLOT;
      this.#tail = slot;
    }
    return rest;
  }
}

/** Finished operations that were not yet reported: pairs of tag and result. */
export class DoneQueue {
  #pairs = new Int32Array(1024);
  #first = 0;
  length = 0;

  /** Append a pair; the queue doubles when it is full. */
  push(tag: number, result: number): void {
    if (this.length * 2 === this.#pairs.length) {
      const grown = new Int32Array(this.#pairs.length * 2);
      grown.set(this.#pairs.subarray(this.#first * 2));
      grown.set(this.#pairs.subarray(0, this.#first * 2), this.#pairs.length - this.#first * 2);
      this.#pairs = grown;
      this.#first = 0;
    }
    const at = ((this.#first + this.length) * 2) % this.#pairs.length;
    this.#pairs[at] = tag;
    this.#pairs[at + 1] = result;
    this.length++;
  }

  /**
   * Reports the results that are queued now. A result counts as reported even if the callback
   * throws.
   */
  drain(onDone: (tag: number, result: number) => void): number {
    const count = this.length;
    for (let i = 0; i < count; i++) {
      const at = this.#first * 2;
      const tag = this.#pairs[at]!;
      const result = this.#pairs[at + 1]!;
      this.#first = (this.#first + 1) % (this.#pairs.length / 2);
      this.length--;
      onDone(tag, result);
    }
    return count;
  }
}

/**
 * Clears an array. Unlike `length = 0`, this avoids a call into V8's runtime and keeps the array's
 * capacity.
 */
export function empty(list: unknown[]): void {
  while (list.length > 0) list.pop();
}
