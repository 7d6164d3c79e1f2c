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

/** The two ways to wait for the kernel. */
export type EngineName = "io_uring" | "epoll";

/** Called once per finished operation; it may start new ones, but must not call `wait`. */
export type OnDone = (tag: number, result: number) => void;

/** Asynchronous disk and socket I/O: what holds for all operations stands at the top of this file. */
export interface Engine {
  /** Which facility of the kernel carries the operations. */
  readonly name: EngineName;
  /** Whether other engines run in this thread, so that no call may wait for a disk. */
  readonly sharesThread?: boolean;

  /** Operations started and not yet reported. */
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
   * Write `length` bytes to byte `position`. With `dsync` the data, and what is needed to find
   * it, is on stable storage before the result (RWF_DSYNC: NBD's FUA). Result: bytes written.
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

  /** fdatasync(2): all writes reported so far are on stable storage. Result: 0. */
  flush(fd: number, tag: number): void;

  /**
   * Punch a hole: the range reads as zeroes and its blocks are given back. Result: 0, or
   * -EOPNOTSUPP where the file system or device cannot.
   */
  discard(fd: number, position: number, length: number, tag: number): void;

  /**
   * Make the range read as zeroes without sending them: with `keepAllocated` the blocks stay
   * (FALLOC_FL_ZERO_RANGE), otherwise as `discard`. Result: 0, or -EOPNOTSUPP where this cannot
   * be done faster than by writing zeroes; then the caller writes them.
   */
  zero(
    fd: number,
    position: number,
    length: number,
    keepAllocated: boolean,
    tag: number,
  ): void;

  /** Receive at least one and up to `length` bytes. Result: bytes, 0 = the peer closed. */
  recv(fd: number, slab: Slab, offset: number, length: number, tag: number): void;

  /**
   * Receive exactly `lengthA` bytes, and of what follows up to `lengthB` that are there at once: the next
   * header behind a payload. Result: the sum; less than `lengthA` only when the peer closed before.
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
   * Send a piece, such as a header, and after it bytes of a file without copying them. What the page
   * cache lacks is read while everything waits: ask `isCachedRange` of files.ts before. Writes to the
   * range may show in what the other end has not yet received. Result: the sum of the lengths.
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
   * Take one connection from a listening socket. Result: the new descriptor (close-on-exec, ready
   * for this engine). A canceled accept never loses a connection that it had taken: the result
   * tells.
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
   * Cancel what is pending on `fd`. Each operation is still reported, with -ECANCELED or, where it
   * could not be stopped any more, with its true result. A disk operation already in the hands of
   * the device is reported when the device answers. A canceled send may have sent a part: the
   * stream is then of no more use.
   */
  cancel(fd: number): void;

  /**
   * Cancel what is pending on `fd` and close it: at once when nothing is pending, otherwise when
   * the last operation has ended, so the number cannot be reused too early. Using `fd` after
   * this call is an error, and throws while the close is under way.
   */
  close(fd: number): void;

  /**
   * Give a descriptor back to the caller, open, to be used elsewhere: by another engine, say. Throws
   * if something is pending on it.
   */
  disown(fd: number): void;

  /**
   * Hand everything started so far to the kernel, wait until at least one operation is finished
   * or `timeoutMs` has passed (fractions count; 0 looks without waiting; a negative number waits
   * without end), report what is finished, and return how many were reported. It may return 0
   * early, as when a signal came. An exception from `onDone` passes through; what was not yet
   * reported is reported by the next `wait`.
   */
  wait(timeoutMs: number, onDone: OnDone): number;

  /**
   * End the engine: cancel everything, report it, close the descriptors given to `close` before,
   * for at most `timeoutMs`. Returns the operations that did not end in time (a stuck disk): their
   * memory must never be freed. Other descriptors stay open.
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
