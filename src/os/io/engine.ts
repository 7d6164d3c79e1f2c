/**
 * The interface for asynchronous disk and socket I/O, implemented with io_uring or with epoll.
 *
 * The data plane starts an operation by calling a method, which returns no result and is not
 * awaited. Each operation carries a *tag*, an integer from 0 to 2^31 - 1 that the caller chooses.
 * {@link Engine.wait} later reports `(tag, result)` for the operation **exactly once**, and never
 * from inside the method that started it. `result` is either at least 0 (a byte count or a file
 * descriptor) or a negated errno, such as `-ERRNO.ECANCELED`. Two pending operations may have the
 * same tag.
 *
 * Both engines give these guarantees:
 * - Memory is specified by a {@link Slab} and an offset in it. It belongs to the engine from the
 *   call until the tag is reported. After that, the kernel neither reads nor writes it.
 * - Sends on one descriptor are transmitted in the order of the calls and never interleave. Several
 *   queued sends may be combined into one system call. Receives on one descriptor are filled in the
 *   order of the calls. Disk operations are not ordered: a flush covers only the writes that were
 *   *reported* before the flush was requested.
 * - Disk reads and writes are completed in full. The result is less than the length only at the end
 *   of the file or device. The caller never sees EINTR or a short transfer.
 * - A descriptor that has been passed to a socket operation or to {@link Engine.pollIn} belongs to
 *   the engine, which sets O_NONBLOCK as needed. It must be closed with {@link Engine.close}. The
 *   caller may close a descriptor itself if it was used only for disk operations and none is
 *   pending.
 * - Operations may be submitted to the kernel as late as the next `wait`, which allows batching. A
 *   send to a peer whose next message is arriving may be delayed a little longer, but never while
 *   the thread sleeps.
 * - An error by the caller throws immediately and starts nothing. Examples are memory outside the
 *   slab, an invalid tag, and a socket operation on a number that is not an open descriptor.
 *
 * An engine belongs to the thread that created it. `wait` blocks that thread in the kernel. To wake
 * it from another thread, keep a `pollIn` pending on an eventfd (see eventfd.ts).
 *
 * @module
 */
import type { Slab } from "../memory.ts";

/** The kernel interfaces on which an engine can be built. */
export type EngineName = "io_uring" | "epoll";

/** Called once per finished operation; it may start new ones, but must not call `wait`. */
export type OnDone = (tag: number, result: number) => void;

/**
 * Asynchronous disk and socket I/O. The module comment states the guarantees common to all
 * operations.
 */
export interface Engine {
  readonly name: EngineName;
  /** Whether other engines run in this thread, so that no call may wait for a disk. */
  readonly sharesThread?: boolean;

  /** The number of operations that have been started but not yet reported. */
  readonly pending: number;

  /**
   * Read `length` bytes at byte `position` of the file or device into the slab. Result: bytes read,
   * short only at the end of the file.
   */
  read(
    fd: number,
    slab: Slab,
    offset: number,
    length: number,
    position: number,
    tag: number,
  ): void;

  /**
   * Writes `length` bytes at `position`, and reports the number written. With `dsync` (RWF_DSYNC,
   * used for NBD's FUA), the data and the metadata needed to read it reach stable storage first.
   */
  write(
    fd: number,
    slab: Slab,
    offset: number,
    length: number,
    position: number,
    dsync: boolean,
    tag: number,
  ): void;

  /** Makes all writes that were reported so far durable, with fdatasync(2). The result is 0. */
  flush(fd: number, tag: number): void;

  /** Like `flush`, but need only cover a range, which must begin at the start of a page. */
  flushRange(fd: number, position: number, length: number, tag: number): void;

  /**
   * Punches a hole, which frees the blocks of the range and makes it read as zeroes. The result is
   * 0, or -EOPNOTSUPP if the file system or device does not support this.
   */
  discard(fd: number, position: number, length: number, tag: number): void;

  /**
   * Zeroes a range without transferring data. With `keepAllocated`, its blocks stay allocated
   * (FALLOC_FL_ZERO_RANGE). Otherwise this equals `discard`. The result is 0, or -EOPNOTSUPP if
   * there is no fast method, in which case the caller must write the zeroes.
   */
  zero(
    fd: number,
    position: number,
    length: number,
    keepAllocated: boolean,
    tag: number,
  ): void;

  /**
   * Receives up to `length` bytes. The result is their number, or 0 if the peer has closed the
   * connection.
   */
  recv(fd: number, slab: Slab, offset: number, length: number, tag: number): void;

  /**
   * Receives exactly `lengthA` bytes, plus up to `lengthB` more if they have already arrived. This
   * fetches the next header together with a payload. The result is the total, which is less than
   * `lengthA` only if the peer has closed the connection.
   */
  recvTwo(
    fd: number,
    slabA: Slab,
    offsetA: number,
    lengthA: number,
    slabB: Slab,
    offsetB: number,
    lengthB: number,
    tag: number,
  ): void;

  /** Send all bytes. Result: `length` when the last byte is in the socket buffer. */
  send(fd: number, slab: Slab, offset: number, length: number, tag: number): void;

  /** Send two pieces back to back, as a header and its payload. Result: the sum of the lengths. */
  sendTwo(
    fd: number,
    slabA: Slab,
    offsetA: number,
    lengthA: number,
    slabB: Slab,
    offsetB: number,
    lengthB: number,
    tag: number,
  ): void;

  /**
   * Sends a buffer, such as a header, followed by a range of a file without copying it. Reading
   * uncached data would block the thread, so check `isCachedRange` first. Later writes to the range
   * can change data that the peer has not yet received. The result is the sum of the lengths.
   */
  sendFile(
    fd: number,
    slab: Slab,
    offset: number,
    length: number,
    file: number,
    position: number,
    bytes: number,
    tag: number,
  ): void;

  /**
   * Accepts one connection. The result is the new descriptor, which is close-on-exec and ready for
   * this engine. If a cancellation comes too late, the descriptor is still reported, so it is never
   * lost.
   */
  accept(fd: number, tag: number): void;

  /** Connect to an encoded socket address (see sockets.ts), which is copied. Result: 0. */
  connect(fd: number, sockaddr: Uint8Array, tag: number): void;

  /**
   * Wait once until `fd` can be read, has an error or was hung up. Result: the poll(2) event bits
   * (POLLIN = 1, POLLERR = 8, POLLHUP = 16).
   */
  pollIn(fd: number, tag: number): void;

  /**
   * Cancels the pending operations on `fd`. Each is still reported, with -ECANCELED or, if it was
   * too late, with its real result. An operation that has reached the disk is reported when the
   * disk responds. A cancelled send may have sent some bytes, which makes the stream unusable.
   */
  cancel(fd: number): void;

  /**
   * Cancel what is pending on `fd` and close it: at once when nothing is pending, otherwise when
   * the last operation has ended, so the number cannot be reused too early. Using `fd` after
   * this call is an error, and throws while the close is under way.
   */
  close(fd: number): void;

  /**
   * Returns an open descriptor to the caller, for example to move it to another engine. Throws if
   * it has pending operations.
   */
  disown(fd: number): void;

  /**
   * Submits all new operations, waits for at least one to finish, and reports the finished ones.
   * Returns their number, which can be 0 even before the timeout, for example after a signal.
   *
   * `timeoutMs` may be fractional. Zero polls, and a negative value waits indefinitely. If `onDone`
   * throws, the exception propagates and the next `wait` reports the remaining operations.
   */
  wait(timeoutMs: number, onDone: OnDone): number;

  /**
   * Cancels and reports all operations and completes pending calls of `close`, waiting at most
   * `timeoutMs`. Other descriptors stay open. Returns the number of operations that did not finish,
   * as on a hung disk. Their memory must never be freed.
   */
  destroy(timeoutMs: number, onDone: OnDone): number;
}

/** An engine that shares its thread with other engines. It never waits for a disk in that thread. */
export interface SharingEngine extends Engine {
  /** A descriptor that is readable while completions wait. */
  readonly fd: number;
  /** Whether `wait` has nothing to do until `fd` is readable. */
  readonly isIdle: boolean;
}
