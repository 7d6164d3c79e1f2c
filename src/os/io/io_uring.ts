/**
 * An io_uring instance. Operations are written to a submission ring, results are read from a
 * completion ring, and one system call, io_uring_enter(2), both submits and waits.
 *
 * Both rings are memory that is shared with the kernel and accessed through typed arrays. An
 * operation allocates no memory and creates no BigInt, because 64-bit fields are written as two
 * 32-bit halves. Both supported architectures are little-endian.
 *
 * Memory ordering: the kernel's release store of the completion tail must be paired with an acquire
 * load in this module, and the head must be released only after the entries have been read. In V8,
 * `Atomics.load` and `Atomics.store` are sequentially consistent machine operations for every kind
 * of buffer, on both x86_64 and aarch64. The language guarantees this only for shared buffers,
 * which cannot wrap foreign memory. Little depends on it, however. Without a submission thread
 * (SQPOLL), the kernel reads submissions only during this thread's io_uring_enter call, and with
 * DEFER_TASKRUN it also writes completions only during that call.
 *
 * @module
 */
import { ERRNO } from "../errno.ts";
import {
  ENTER,
  MAP_OFFSET,
  OP,
  PARAMS,
  REGISTER,
  SETUP,
  SQ_FLAG,
  SQE,
  SYS,
} from "./io_uring_abi.ts";
import { type IoUringProbe, probeIoUring } from "./io_uring_probe.ts";
import { check, closeQuietly, libc, negErrno, OsError } from "../libc.ts";
import { type Mapping, mapShared, Slab, unmap } from "../memory.ts";

const TWO_32 = 4294967296;
/** A timeout of at least this length (31 years), such as Infinity, means no timeout. */
const FOREVER_MS = 1e12;

/** Byte offsets in the control slab. */
const CONTROL = { PARAMS: 0, ARG: 128, TIMESPEC: 160, SIZE: 192 } as const;
const ARG_SIZE = 24; // struct io_uring_getevents_arg

/**
 * The sets of setup flags are tried from best to worst. A kernel rejects unknown flags with EINVAL.
 */
const BASE_FLAGS = SETUP.CQSIZE | SETUP.CLAMP;
const COOP_FLAGS = BASE_FLAGS | SETUP.SUBMIT_ALL | SETUP.COOP_TASKRUN | SETUP.TASKRUN_FLAG; // Linux 5.19
const FLAG_LADDER = [
  COOP_FLAGS | SETUP.SINGLE_ISSUER | SETUP.DEFER_TASKRUN, // Linux 6.1
  COOP_FLAGS | SETUP.SINGLE_ISSUER, // Linux 6.0
  COOP_FLAGS,
  BASE_FLAGS | SETUP.SUBMIT_ALL, // Linux 5.18
  BASE_FLAGS, // Linux 5.6
] as const;

/** The flags of a ring that is watched with epoll, which must see completions without a call. */
export const WATCHED_FLAGS = [BASE_FLAGS | SETUP.SUBMIT_ALL, BASE_FLAGS] as const;

/** A ring, which may be used only by the thread that created it. */
export class IoUring {
  readonly fd: number;
  /** IORING_FEAT_* bits of the kernel. */
  readonly features: number;
  /** IORING_SETUP_* bits in use. */
  readonly setupFlags: number;
  /** The size of the submission queue. The completion queue is four times as large. */
  readonly entries: number;

  readonly #control = Slab.allocate(CONTROL.SIZE);
  readonly #ringsAddress: number;
  readonly #ringsLength: number;
  readonly #sqesAddress: number;
  readonly #sqesLength: number;
  readonly #rings: Int32Array;
  readonly #sqes: Uint32Array;
  readonly #sqHead: number;
  readonly #sqTail: number;
  readonly #sqMask: number;
  readonly #sqFlags: number;
  readonly #cqHead: number;
  readonly #cqTail: number;
  readonly #cqMask: number;
  readonly #cqes: number;
  readonly #argAddress: number;
  #tail = 0;
  #closed = false;

  /**
   * Creates a small temporary ring to check whether the kernel supports everything that the engine
   * needs.
   */
  static probe(): IoUringProbe {
    let ring: IoUring;
    try {
      ring = new IoUring(8);
    } catch (error) {
      if (!(error instanceof OsError)) throw error;
      return { usable: false, reason: error.message, features: 0, setupFlags: 0 };
    }
    try {
      return probeIoUring(ring.fd, ring.features, ring.setupFlags);
    } finally {
      ring.close();
    }
  }

  /**
   * Creates a ring. The kernel rounds `entries` up to a power of two and clamps it. `ladder` lists
   * the sets of IORING_SETUP_* flags to try in order. Throws an OsError on failure.
   */
  constructor(entries: number, ladder: readonly number[] = FLAG_LADDER) {
    const control = this.#control;
    const view = control.view;
    let fd = -ERRNO.EINVAL;
    for (const flags of ladder) {
      control.bytes.fill(0, CONTROL.PARAMS, CONTROL.PARAMS + PARAMS.SIZE);
      view.setUint32(PARAMS.FLAGS, flags, true);
      view.setUint32(PARAMS.CQ_ENTRIES, entries * 4, true);
      fd = negErrno(libc.syscall(SYS.setup, entries, control.address, 0, 0, 0, 0));
      if (fd !== -ERRNO.EINVAL) break;
    }
    if (fd < 0) {
      control.free();
      throw new OsError("io_uring_setup", fd);
    }
    this.fd = fd;
    const u32 = (offset: number) => view.getUint32(offset, true);
    this.entries = u32(PARAMS.SQ_ENTRIES);
    this.features = u32(PARAMS.FEATURES);
    this.setupFlags = u32(PARAMS.FLAGS);
    // Kernels since 5.4 map both rings in one piece.
    this.#ringsLength = Math.max(
      u32(PARAMS.SQ_ARRAY) + this.entries * 4,
      u32(PARAMS.CQ_CQES) + u32(PARAMS.CQ_ENTRIES) * 16,
    );
    this.#sqesLength = this.entries * SQE.WORDS * 4;
    let rings: Mapping | undefined;
    let sqes: Mapping;
    try {
      rings = mapShared(fd, MAP_OFFSET.RINGS, this.#ringsLength, "io_uring rings");
      sqes = mapShared(fd, MAP_OFFSET.SQES, this.#sqesLength, "io_uring entries");
    } catch (error) {
      if (rings !== undefined) unmap(rings.address, this.#ringsLength);
      closeQuietly(fd);
      control.free();
      throw error;
    }
    this.#ringsAddress = rings.address;
    this.#rings = new Int32Array(rings.buffer, 0, this.#ringsLength >> 2);
    this.#sqesAddress = sqes.address;
    this.#sqes = new Uint32Array(sqes.buffer);
    this.#sqHead = u32(PARAMS.SQ_HEAD) >> 2;
    this.#sqTail = u32(PARAMS.SQ_TAIL) >> 2;
    this.#sqFlags = u32(PARAMS.SQ_FLAGS) >> 2;
    this.#cqHead = u32(PARAMS.CQ_HEAD) >> 2;
    this.#cqTail = u32(PARAMS.CQ_TAIL) >> 2;
    this.#cqes = u32(PARAMS.CQ_CQES) >> 2;
    this.#sqMask = this.#rings[u32(PARAMS.SQ_MASK) >> 2]!;
    this.#cqMask = this.#rings[u32(PARAMS.CQ_MASK) >> 2]!;
    // The indirection array maps ring positions to entries. An identity mapping is sufficient.
    const array = u32(PARAMS.SQ_ARRAY) >> 2;
    for (let i = 0; i < this.entries; i++) this.#rings[array + i] = i;
    this.#tail = this.#rings[this.#sqTail]!;
    this.#argAddress = control.at(CONTROL.ARG, ARG_SIZE);
    const timespec = control.at(CONTROL.TIMESPEC, 16);
    view.setUint32(CONTROL.ARG + 16, timespec % TWO_32, true);
    view.setUint32(CONTROL.ARG + 20, timespec / TWO_32, true);
  }

  /**
   * Raises the number of kernel threads that all rings of this thread share for disk operations. The
   * default is four for each processor, which one hung disk would use up. Throws before Linux 5.15.
   */
  allowKernelThreads(count: number): void {
    const { view, address } = this.#control;
    view.setUint32(0, count, true);
    view.setUint32(4, 0, true);
    const result = libc.syscall(SYS.register, this.fd, REGISTER.IOWQ_MAX_WORKERS, address, 2, 0, 0);
    check(result, "io_uring_register");
  }

  /** The number of entries that have been written but not yet consumed by the kernel. */
  get unsubmitted(): number {
    // No atomic load is needed, because the kernel moves the head only during a system call of this
    // thread.
    return (this.#tail - this.#rings[this.#sqHead]!) >>> 0;
  }

  /** Completions that can be read without a system call. */
  get ready(): number {
    const rings = this.#rings;
    return (Atomics.load(rings, this.#cqTail) - rings[this.#cqHead]!) >>> 0;
  }

  /** Whether the kernel sets a flag in the ring when it has pending work (see {@link hasWork}). */
  get signalsWork(): boolean {
    return (this.setupFlags & SETUP.TASKRUN_FLAG) !== 0;
  }

  /**
   * Whether completions are ready or the next system call would produce some. This only reads
   * memory.
   */
  get hasWork(): boolean {
    const rings = this.#rings;
    const told = SQ_FLAG.TASKRUN | SQ_FLAG.CQ_OVERFLOW;
    return (Atomics.load(rings, this.#sqFlags) & told) !== 0 || this.ready > 0;
  }

  /**
   * Writes one submission entry. The opcode determines the meaning of `position`, `address`,
   * `length` and `opFlags`. All values are integers, and `tag` is below 2^32. A full ring is
   * submitted first. Returns false if it is still full, in which case the caller must read
   * completions and retry.
   */
  prepare(
    opcode: number,
    fd: number,
    position: number,
    address: number,
    length: number,
    opFlags: number,
    tag: number,
  ): boolean {
    if (this.unsubmitted >= this.entries) {
      this.submitAndWait(0, 0);
      if (this.unsubmitted >= this.entries) return false;
    }
    const sqes = this.#sqes;
    const at = (this.#tail & this.#sqMask) * SQE.WORDS;
    sqes[at] = opcode;
    sqes[at + SQE.FD] = fd;
    // A typed array stores values modulo 2^32, so a position of -1, which means the current file
    // offset, is encoded correctly as two's complement.
    sqes[at + SQE.OFFSET] = position;
    sqes[at + SQE.OFFSET + 1] = Math.floor(position / TWO_32);
    sqes[at + SQE.ADDRESS] = address;
    sqes[at + SQE.ADDRESS + 1] = Math.floor(address / TWO_32);
    sqes[at + SQE.LENGTH] = length;
    sqes[at + SQE.OP_FLAGS] = opFlags;
    sqes[at + SQE.USER_DATA] = tag;
    for (let word = SQE.USER_DATA + 1; word < SQE.WORDS; word++) sqes[at + word] = 0;
    this.#tail = (this.#tail + 1) | 0;
    return true;
  }

  /**
   * Writes an entry that cancels the operation tagged `target`. The entry's own completion carries
   * `tag`.
   */
  prepareCancel(target: number, tag: number): boolean {
    return this.prepare(OP.ASYNC_CANCEL, -1, 0, target, 0, 0, tag);
  }

  /**
   * Submits all entries and waits for `minComplete` completions. A negative timeout waits
   * indefinitely. Returns the number submitted or a negated errno. -ETIME and -EINTR are normal,
   * and so are -EBUSY and -EAGAIN, after which the caller reads completions and retries.
   */
  submitAndWait(minComplete: number, timeoutMs: number): number {
    const rings = this.#rings;
    Atomics.store(rings, this.#sqTail, this.#tail);
    let flags: number = ENTER.GETEVENTS;
    let arg = 0;
    let argSize = 0;
    if (minComplete > 0 && timeoutMs >= 0 && timeoutMs < FOREVER_MS) {
      const seconds = Math.floor(timeoutMs / 1000);
      const view = this.#control.view;
      view.setUint32(CONTROL.TIMESPEC, seconds, true);
      view.setUint32(CONTROL.TIMESPEC + 4, Math.floor(seconds / TWO_32), true);
      view.setUint32(CONTROL.TIMESPEC + 8, Math.floor((timeoutMs - seconds * 1000) * 1e6), true);
      flags |= ENTER.EXT_ARG;
      arg = this.#argAddress;
      argSize = ARG_SIZE;
    }
    return negErrno(
      libc.syscall(SYS.enter, this.fd, this.unsubmitted, minComplete, flags, arg, argSize),
    );
  }

  /**
   * Consumes the available completions and returns their number. The callback must not throw, and
   * may call {@link prepare}.
   */
  forEachCompletion(onCompletion: (tag: number, result: number, flags: number) => void): number {
    const rings = this.#rings;
    let count = 0;
    // Limit the loop, so that it returns even if completions keep arriving.
    const most = 2 * (this.#cqMask + 1);
    while (count < most) {
      const head = rings[this.#cqHead]!;
      if (head === Atomics.load(rings, this.#cqTail)) {
        // Completions that overflowed the ring stay in the kernel until the next system call.
        if ((Atomics.load(rings, this.#sqFlags) & SQ_FLAG.CQ_OVERFLOW) === 0) break;
        if (this.submitAndWait(0, 0) < 0 && this.ready === 0) break;
        if (this.ready === 0) break;
        continue;
      }
      const at = this.#cqes + (head & this.#cqMask) * 4;
      const tag = rings[at]! >>> 0;
      const result = rings[at + 2]!;
      const flags = rings[at + 3]!;
      Atomics.store(rings, this.#cqHead, (head + 1) | 0);
      count++;
      onCompletion(tag, result, flags);
    }
    return count;
  }

  /**
   * Closes the ring and unmaps its memory. The kernel cancels pending operations asynchronously, so
   * a caller that wants to reuse their buffers must wait for their completions first.
   */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    unmap(this.#ringsAddress, this.#ringsLength);
    unmap(this.#sqesAddress, this.#sqesLength);
    this.#control.free();
    check(libc.close(this.fd), "close", "io_uring");
  }
}
