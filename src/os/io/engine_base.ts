/**
 * The code that the io_uring engine and the epoll engine share: the table of operations, the queues
 * of each descriptor, the bookkeeping that reports every tag exactly once, and argument checks.
 *
 * @module
 */
import { monotonicMs } from "../clock.ts";
import { BlockPool, Descriptor } from "./descriptor.ts";
import type { Engine, EngineName, OnDone } from "./engine.ts";
import { ERRNO } from "../errno.ts";
import { FileSender } from "./file_sender.ts";
import { check, lastErrno, libc, negErrno, OsError } from "../libc.ts";
import { MAX_IO_LENGTH, type Slab } from "../memory.ts";
import { Message } from "./message.ts";
import { DoneQueue, empty, KIND, NO_SLOT, OpTable } from "./op_table.ts";

const F_GETFL = 3;
const F_SETFL = 4;
const O_NONBLOCK = 0o4000;
const MSG_DONTWAIT = 0x40;
const FALLOC_FL_KEEP_SIZE = 1;
const FALLOC_FL_PUNCH_HOLE = 2;
const FALLOC_FL_ZERO_RANGE = 16;
/** Write flag: complete only when the data is on stable storage. */
const RWF_DSYNC = 2;
/**
 * While a peer's next message is arriving, replies to it are deferred for up to this number of
 * calls of `wait`. They are then sent together and wake the peer only once.
 */
const MAX_SEND_DEFERRALS = 3;

/** The part of an engine that does not depend on the kernel facility. */
export abstract class BaseEngine implements Engine {
  abstract readonly name: EngineName;
  /** All operations that were started and are not finished. */
  protected readonly ops = new OpTable();
  /** The operations that have finished but have not been reported. */
  protected readonly done = new DoneQueue();
  /** The total number of operations reported. */
  protected reported = 0;
  /** Indexed by file descriptor. */
  protected readonly descriptors: (Descriptor | undefined)[] = [];
  /** A scratch message header for synchronous system calls. */
  protected readonly message = new Message();
  readonly #blocks = new BlockPool();
  readonly #files = new FileSender();
  #toSend: Descriptor[] = [];
  #sending: Descriptor[] = [];
  #waiting = false;
  #ended = false;

  /**
   * Whether sockets are made non-blocking. epoll requires that, whereas io_uring waits only on
   * blocking sockets.
   */
  protected abstract readonly nonBlocking: boolean;
  protected abstract startDisk(descriptor: Descriptor, slot: number): void;
  /** Called after an operation has been appended to `incoming`. */
  protected abstract startIncoming(descriptor: Descriptor): void;
  protected abstract startAccept(descriptor: Descriptor, slot: number): void;
  /** The address is in the descriptor's block; `position` of the slot is its length. */
  protected abstract startConnect(descriptor: Descriptor, slot: number): void;
  protected abstract startPoll(descriptor: Descriptor, slot: number): void;
  /** Sends as much of the descriptor's `outgoing` queue as possible. */
  protected abstract startSends(descriptor: Descriptor): void;
  /**
   * Cancels all operations of the descriptor. They finish now or soon, normally with -ECANCELED.
   */
  protected abstract cancelAll(descriptor: Descriptor): void;
  /** Collects completions from the kernel, waiting at most `timeoutMs` for the first. */
  protected abstract collect(timeoutMs: number): void;
  /** Stops watching a descriptor that has no pending operations. */
  protected abstract forget(descriptor: Descriptor): void;
  /** Closes the ring or the epoll instance. */
  protected abstract release(): void;

  get pending(): number {
    return this.ops.inUse + this.done.length;
  }

  read(
    fd: number,
    slab: Slab,
    offset: number,
    length: number,
    position: number,
    tag: number,
  ): void {
    this.#disk(KIND.READ, fd, slab.at(offset, length), length, position, 0, tag);
  }

  write(
    fd: number,
    slab: Slab,
    offset: number,
    length: number,
    position: number,
    dsync: boolean,
    tag: number,
  ): void {
    const flags = dsync ? RWF_DSYNC : 0;
    this.#disk(KIND.WRITE, fd, slab.at(offset, length), length, position, flags, tag);
  }

  flush(fd: number, tag: number): void {
    this.#disk(KIND.FLUSH, fd, 0, 0, 0, 0, tag);
  }

  flushRange(fd: number, position: number, length: number, tag: number): void {
    this.#disk(KIND.FLUSH, fd, 0, length, position, 0, tag);
  }

  discard(fd: number, position: number, length: number, tag: number): void {
    const mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    this.#disk(KIND.FALLOCATE, fd, 0, length, position, mode, tag);
  }

  zero(
    fd: number,
    position: number,
    length: number,
    keepAllocated: boolean,
    tag: number,
  ): void {
    const how = keepAllocated ? FALLOC_FL_ZERO_RANGE : FALLOC_FL_PUNCH_HOLE;
    this.#disk(KIND.FALLOCATE, fd, 0, length, position, how | FALLOC_FL_KEEP_SIZE, tag);
  }

  recv(fd: number, slab: Slab, offset: number, length: number, tag: number): void {
    this.#receive(KIND.RECV, fd, slab.at(offset, length), length, tag);
  }

  recvTwo(
    fd: number,
    slabA: Slab,
    offsetA: number,
    lengthA: number,
    slabB: Slab,
    offsetB: number,
    lengthB: number,
    tag: number,
  ): void {
    const addressB = slabB.at(offsetB, lengthB);
    this.#receive(KIND.RECV_ALL, fd, slabA.at(offsetA, lengthA), lengthA, tag, addressB, lengthB);
  }

  send(fd: number, slab: Slab, offset: number, length: number, tag: number): void {
    this.#send(fd, slab.at(offset, length), length, 0, 0, tag);
  }

  sendTwo(
    fd: number,
    slabA: Slab,
    offsetA: number,
    lengthA: number,
    slabB: Slab,
    offsetB: number,
    lengthB: number,
    tag: number,
  ): void {
    this.#send(fd, slabA.at(offsetA, lengthA), lengthA, slabB.at(offsetB, lengthB), lengthB, tag);
  }

  sendFile(
    fd: number,
    slab: Slab,
    offset: number,
    length: number,
    file: number,
    position: number,
    bytes: number,
    tag: number,
  ): void {
    const slot = this.#send(fd, slab.at(offset, length), length, 0, bytes, tag);
    this.ops.kind[slot] = KIND.SEND_FILE;
    this.ops.flags[slot] = file;
    this.ops.position[slot] = position;
  }

  accept(fd: number, tag: number): void {
    const descriptor = this.#socket(fd);
    this.startAccept(descriptor, this.ops.acquire(KIND.ACCEPT, fd, tag));
  }

  connect(fd: number, sockaddr: Uint8Array, tag: number): void {
    const descriptor = this.#socket(fd);
    descriptor.setSockaddr(sockaddr);
    const slot = this.ops.acquire(KIND.CONNECT, fd, tag);
    this.ops.position[slot] = sockaddr.length;
    this.startConnect(descriptor, slot);
  }

  pollIn(fd: number, tag: number): void {
    const descriptor = this.#descriptor(fd);
    this.startPoll(descriptor, this.ops.acquire(KIND.POLL, fd, tag));
  }

  cancel(fd: number): void {
    const descriptor = this.descriptors[fd];
    if (descriptor !== undefined && !descriptor.closing) this.cancelAll(descriptor);
  }

  close(fd: number): void {
    const descriptor = this.#descriptor(fd);
    descriptor.closing = true;
    this.cancelAll(descriptor);
    this.closeIfIdle(descriptor);
  }

  disown(fd: number): void {
    const descriptor = this.#descriptor(fd);
    const { incoming, outgoing, watching, inFlight } = descriptor;
    const idle = inFlight === 0 &&
      [incoming, outgoing, watching].every(({ head }) => head === NO_SLOT);
    if (!idle) throw new Error(`descriptor ${fd} still has pending operations`);
    this.forget(descriptor);
    this.#drop(descriptor);
  }

  wait(timeoutMs: number, onDone: OnDone): number {
    if (this.#ended) throw new Error("the I/O engine was used after destroy()");
    if (this.#waiting) throw new Error("Engine.wait was called from inside its own callback");
    this.#waiting = true;
    try {
      this.startListedSends(false);
      this.collect(this.done.length > 0 ? 0 : timeoutMs);
      const count = this.done.drain(onDone);
      this.reported += count;
      return count;
    } finally {
      this.#waiting = false;
    }
  }

  destroy(timeoutMs: number, onDone: OnDone): number {
    if (this.#ended) return 0;
    for (const descriptor of this.descriptors) {
      if (descriptor !== undefined && !descriptor.closing) this.cancelAll(descriptor);
    }
    const deadline = monotonicMs() + timeoutMs;
    // The callback may start new operations; they are canceled as well.
    for (;;) {
      const left = deadline - monotonicMs();
      if (this.pending === 0 || left <= 0) break;
      this.wait(Math.min(left, 100), onDone);
      for (const descriptor of this.descriptors) {
        if (descriptor !== undefined && !descriptor.closing) this.cancelAll(descriptor);
      }
    }
    this.#ended = true;
    this.release();
    this.message.free();
    const stuck = this.ops.inUse;
    if (stuck === 0) this.#blocks.free();
    return stuck;
  }

  /**
   * Receives into both buffers of the slot without blocking. Returns the byte count or a negated
   * errno.
   */
  protected receiveNow(slot: number): number {
    const ops = this.ops;
    const done = ops.done[slot]!;
    this.message.set(0, ops.address[slot]! + done, ops.length[slot]! - done);
    this.message.set(1, ops.addressB[slot]!, ops.lengthB[slot]!);
    return negErrno(libc.recvmsg(ops.fd[slot]!, this.message.address, MSG_DONTWAIT));
  }

  protected get hasListedSends(): boolean {
    return this.#toSend.length > 0;
  }

  /** Queues the result of an operation for reporting, and frees its slot. */
  protected finish(slot: number, result: number): void {
    this.done.push(this.ops.tag[slot]!, result);
    this.ops.release(slot);
  }

  /** Finishes every operation in the linked list that starts at `first`. */
  protected finishChain(first: number, result: number): void {
    for (let slot = first; slot !== NO_SLOT;) {
      const next = this.ops.next[slot]!;
      this.finish(slot, result);
      slot = next;
    }
  }

  /**
   * Sends as much of the file at the head of the queue as the socket accepts without blocking.
   * Returns the byte count or a negated errno.
   */
  protected sendFileNow(descriptor: Descriptor): number {
    const ops = this.ops;
    const slot = descriptor.outgoing.head;
    const { fd } = descriptor;
    const position = ops.position[slot]! + ops.done[slot]! - ops.length[slot]!;
    if (!this.nonBlocking) this.#files.unblock(fd);
    return this.#files.send(fd, ops.flags[slot]!, position, ops.remaining(slot));
  }

  /** Credits `sent` bytes to the queued sends, and finishes those that are complete. */
  protected settleSends(descriptor: Descriptor, sent: number): void {
    const ops = this.ops;
    let left = sent;
    for (;;) {
      const slot = descriptor.outgoing.head;
      if (slot === NO_SLOT) break;
      const remaining = ops.remaining(slot);
      if (left < remaining) {
        ops.done[slot]! += left;
        break;
      }
      left -= remaining;
      descriptor.outgoing.shift(ops);
      this.finish(slot, ops.length[slot]! + ops.lengthB[slot]!);
    }
  }

  /** Fails all queued sends, because a stream cannot continue after a failed send. */
  protected failSends(descriptor: Descriptor, result: number): void {
    this.finishChain(descriptor.outgoing.cutAfter(this.ops, NO_SLOT), result);
  }

  /** Schedules a call of {@link startSends} for this descriptor in the next `wait`. */
  protected listForSending(descriptor: Descriptor): void {
    if (descriptor.listed) return;
    descriptor.listed = true;
    this.#toSend.push(descriptor);
  }

  /** Completes a requested close once no operation of the descriptor is in flight. */
  protected closeIfIdle(descriptor: Descriptor): void {
    if (!descriptor.closing || descriptor.inFlight > 0) return;
    this.#drop(descriptor);
    // close(2) frees the descriptor even if it reports an error. Only EBADF indicates a bug.
    if (libc.close(descriptor.fd) < 0 && lastErrno() === ERRNO.EBADF) {
      throw new OsError("close", ERRNO.EBADF, `descriptor ${descriptor.fd}`);
    }
  }

  /** Frees the engine's state for a descriptor. */
  #drop(descriptor: Descriptor): void {
    this.descriptors[descriptor.fd] = undefined;
    if (descriptor.block !== undefined) this.#blocks.release(descriptor.block);
    descriptor.watch?.close();
  }

  /**
   * Starts the queued sends. This must precede waiting, because they may be the only work. With
   * `all`, no send is deferred.
   */
  protected startListedSends(all: boolean): void {
    const list = this.#toSend;
    if (list.length === 0) return;
    this.#toSend = this.#sending;
    this.#sending = list;
    for (const descriptor of list) {
      if (!all && descriptor.receivesMore && descriptor.heldBack < MAX_SEND_DEFERRALS) {
        descriptor.heldBack++;
        this.#toSend.push(descriptor);
        continue;
      }
      descriptor.heldBack = 0;
      descriptor.listed = false;
      if (descriptor.outgoing.head !== NO_SLOT) this.startSends(descriptor);
      this.#files.restore();
    }
    empty(list);
  }

  #descriptor(fd: number): Descriptor {
    if (this.#ended) throw new Error("the I/O engine was used after destroy()");
    const known = this.descriptors[fd];
    if (known !== undefined) {
      if (known.closing) throw new Error(`descriptor ${fd} was used after close()`);
      return known;
    }
    if (!Number.isInteger(fd) || fd < 0) throw new RangeError(`${fd} is not a file descriptor`);
    const descriptor = new Descriptor(fd);
    this.descriptors[fd] = descriptor;
    return descriptor;
  }

  #socket(fd: number): Descriptor {
    const descriptor = this.#descriptor(fd);
    if (descriptor.block === undefined) {
      const flags = check(libc.fcntl(fd, F_GETFL, 0), "fcntl", `descriptor ${fd}`);
      const wanted = this.nonBlocking ? flags | O_NONBLOCK : flags & ~O_NONBLOCK;
      if (wanted !== flags) check(libc.fcntl(fd, F_SETFL, wanted), "fcntl", `descriptor ${fd}`);
      descriptor.block = this.#blocks.acquire();
    }
    return descriptor;
  }

  #disk(
    kind: number,
    fd: number,
    address: number,
    length: number,
    position: number,
    flags: number,
    tag: number,
  ): void {
    if (!Number.isSafeInteger(position + length) || position < 0 || length < 0) {
      throw new RangeError(`disk range ${position} + ${length} is not valid`);
    }
    if (kind !== KIND.FALLOCATE) this.#checkLength(length);
    const ops = this.ops;
    const descriptor = this.#descriptor(fd);
    const slot = ops.acquire(kind, fd, tag);
    ops.address[slot] = address;
    ops.length[slot] = length;
    ops.position[slot] = position;
    ops.flags[slot] = flags;
    this.startDisk(descriptor, slot);
  }

  #receive(
    kind: number,
    fd: number,
    address: number,
    length: number,
    tag: number,
    addressB = 0,
    lengthB = 0,
  ): void {
    // The result of an empty receive would be indistinguishable from the end of the stream.
    if (length < 1) throw new RangeError("a receive needs a buffer of at least one byte");
    this.#checkLength(length);
    const descriptor = this.#socket(fd);
    const slot = this.ops.acquire(kind, fd, tag);
    this.ops.address[slot] = address;
    this.ops.length[slot] = length;
    this.ops.addressB[slot] = addressB;
    this.ops.lengthB[slot] = lengthB;
    descriptor.incoming.push(this.ops, slot);
    this.startIncoming(descriptor);
  }

  #send(
    fd: number,
    addressA: number,
    lengthA: number,
    addressB: number,
    lengthB: number,
    tag: number,
  ): number {
    this.#checkLength(lengthA + lengthB);
    const ops = this.ops;
    const descriptor = this.#socket(fd);
    const slot = ops.acquire(KIND.SEND, fd, tag);
    ops.address[slot] = addressA;
    ops.length[slot] = lengthA;
    ops.addressB[slot] = addressB;
    ops.lengthB[slot] = lengthB;
    descriptor.outgoing.push(ops, slot);
    this.listForSending(descriptor);
    return slot;
  }

  #checkLength(length: number): void {
    if (length > MAX_IO_LENGTH) {
      throw new RangeError(
        `an operation can transfer at most ${MAX_IO_LENGTH} bytes, not ${length}`,
      );
    }
  }
}
