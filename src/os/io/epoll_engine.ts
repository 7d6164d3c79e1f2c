/**
 * The {@link Engine} for kernels without io_uring. It uses epoll for sockets and other threads for
 * disks.
 *
 * A socket operation is attempted immediately and, if it would block, again after the next event.
 * Each descriptor is registered once, in edge-triggered mode.
 *
 * @module
 */
import type { Descriptor } from "./descriptor.ts";
import { DiskThreads } from "./disk_threads.ts";
import type { Engine } from "./engine.ts";
import { BaseEngine } from "./engine_base.ts";
import { EPOLL, Epoll } from "./epoll.ts";
import { ERRNO } from "../errno.ts";
import { canRunInline, DISK_STALL_MS, provesDisk, runInline } from "./inline_io.ts";
import { libc, negErrno, OsError } from "../libc.ts";
import { KIND, NO_SLOT } from "./op_table.ts";

const SOCK_CLOEXEC = 0o2000000;
const SOCK_NONBLOCK = 0o4000;
const MSG_DONTWAIT = 0x40;
const MSG_NOSIGNAL = 0x4000;
const POLLIN = 1;
const POLLOUT = 4;
const SOL_SOCKET = 1;
const SO_ERROR = 4;
const EVENTS = EPOLL.IN | EPOLL.OUT | EPOLL.RDHUP | EPOLL.ET;

class EpollEngine extends BaseEngine {
  readonly name = "epoll";
  protected readonly nonBlocking = true;
  readonly #epoll = new Epoll();
  readonly #pollfd = new Int32Array(2);
  readonly #option = new Int32Array(1);
  readonly #optionLength = new Uint32Array(1);
  readonly #name = new Uint8Array(128);
  readonly #nameLength = new Uint32Array(1);
  readonly #threads = new DiskThreads(this.ops);
  /** When a thread last completed a disk operation, or received one while none had any. */
  #diskMovedAt = 0;

  constructor() {
    super();
    const added = this.#epoll.add(this.#threads.fd, EPOLL.IN);
    if (added < 0) throw new OsError("epoll_ctl", added, "eventfd");
  }

  protected startDisk(descriptor: Descriptor, slot: number): void {
    const ops = this.ops;
    const isIdle = this.#threads.pending === 0;
    const mayBlock = !isIdle && ops.kind[slot] === KIND.WRITE &&
      performance.now() - this.#diskMovedAt > DISK_STALL_MS;
    const isDone = !mayBlock && canRunInline(ops, descriptor, slot) &&
      runInline(ops, descriptor, slot, this.message);
    if (isDone) return this.finish(slot, ops.length[slot]!);
    if (isIdle) this.#diskMovedAt = performance.now();
    descriptor.inFlight++;
    this.#threads.add(slot);
  }

  protected startIncoming(descriptor: Descriptor): void {
    if (this.#register(descriptor) && descriptor.readable) this.#pumpIncoming(descriptor);
  }

  protected startAccept(descriptor: Descriptor, slot: number): void {
    descriptor.incoming.push(this.ops, slot);
    this.startIncoming(descriptor);
  }

  protected startConnect(descriptor: Descriptor, slot: number): void {
    descriptor.watching.push(this.ops, slot);
    if (!this.#register(descriptor)) return;
    const sockaddr = descriptor.sockaddr(this.ops.position[slot]!);
    const result = negErrno(libc.connect(descriptor.fd, sockaddr, sockaddr.length));
    // POSIX specifies that an interrupted connect continues in the background, so EINTR is treated
    // like EINPROGRESS.
    if (result !== -ERRNO.EINPROGRESS && result !== -ERRNO.EINTR) {
      this.#unwatch(descriptor, slot);
      this.finish(slot, result);
    }
  }

  protected startPoll(descriptor: Descriptor, slot: number): void {
    descriptor.watching.push(this.ops, slot);
    // Registered first, so that an event between the two steps is not lost.
    if (this.#register(descriptor)) this.#checkWatching(descriptor);
  }

  protected startSends(descriptor: Descriptor): void {
    if (this.#register(descriptor) && descriptor.writable) this.#pumpOutgoing(descriptor);
  }

  protected cancelAll(descriptor: Descriptor): void {
    this.#finishAll(descriptor, -ERRNO.ECANCELED);
    if (descriptor.inFlight === 0) return;
    for (const slot of this.#threads.withdraw(descriptor.fd)) {
      descriptor.inFlight--;
      this.finish(slot, -ERRNO.ECANCELED);
    }
  }

  protected collect(timeoutMs: number): void {
    const limit = Math.min(this.#threads.dispatch(), timeoutMs < 0 ? Infinity : timeoutMs);
    // Do not block if results are already waiting to be reported, such as those of the sends just
    // started.
    const count = this.#epoll.wait(this.done.length > 0 ? 0 : limit);
    if (count < 0) {
      if (count === -ERRNO.EINTR) return;
      throw new OsError("epoll_wait", count);
    }
    for (let index = 0; index < count; index++) {
      const fd = this.#epoll.descriptor(index);
      if (fd === this.#threads.fd) this.#threads.collect(this.#diskCallEnded);
      const descriptor = this.descriptors[fd];
      if (descriptor === undefined) continue;
      const events = this.#epoll.events(index);
      const broken = EPOLL.ERR | EPOLL.HUP;
      this.#checkWatching(descriptor);
      if ((events & (EPOLL.IN | EPOLL.RDHUP | broken)) !== 0) {
        descriptor.readable = true;
        this.#pumpIncoming(descriptor);
      }
      if ((events & (EPOLL.OUT | broken)) !== 0) {
        descriptor.writable = true;
        this.#pumpOutgoing(descriptor);
      }
    }
  }

  protected forget(descriptor: Descriptor): void {
    // The descriptor stays open for its next owner, so epoll would keep reporting it to this
    // engine.
    if (descriptor.registered) this.#epoll.remove(descriptor.fd);
  }

  protected release(): void {
    this.#threads.close();
    this.#epoll.close();
  }

  /** Adds the descriptor to epoll. If that fails, fails all its operations and returns false. */
  #register(descriptor: Descriptor): boolean {
    if (descriptor.registered) return true;
    const result = this.#epoll.add(descriptor.fd, EVENTS);
    if (result < 0 && result !== -ERRNO.EEXIST) {
      this.#finishAll(descriptor, result);
      return false;
    }
    descriptor.registered = true;
    return true;
  }

  #finishAll(descriptor: Descriptor, result: number): void {
    const ops = this.ops;
    this.finishChain(descriptor.incoming.cutAfter(ops, NO_SLOT), result);
    this.finishChain(descriptor.watching.cutAfter(ops, NO_SLOT), result);
    this.failSends(descriptor, result);
  }

  /** Repeats a call until its operation is complete, reaches the end of the file, or fails. */
  readonly #diskCallEnded = (slot: number, result: number): void => {
    const ops = this.ops;
    if (provesDisk(ops, slot)) this.#diskMovedAt = performance.now();
    if (result === -ERRNO.EINTR && ops.mayRetry(slot)) return this.#threads.add(slot);
    // Only reads and writes have positive results.
    if (result > 0) ops.done[slot]! += result;
    if (result > 0 && ops.done[slot]! < ops.length[slot]!) return this.#threads.add(slot);
    const descriptor = this.descriptors[ops.fd[slot]!]!;
    descriptor.inFlight--;
    this.finish(slot, result < 0 ? result : ops.done[slot]!);
    this.closeIfIdle(descriptor);
  };

  #pumpIncoming(descriptor: Descriptor): void {
    const ops = this.ops;
    const fd = descriptor.fd;
    for (;;) {
      const slot = descriptor.incoming.head;
      if (slot === NO_SLOT) return;
      const kind = ops.kind[slot]!;
      const done = ops.done[slot]!;
      const length = ops.length[slot]!;
      const result = negErrno(
        kind === KIND.ACCEPT
          ? libc.accept4(fd, 0, 0, SOCK_CLOEXEC | SOCK_NONBLOCK)
          : ops.lengthB[slot]! > 0
          ? this.receiveNow(slot)
          : libc.recv(fd, ops.address[slot]! + done, length - done, MSG_DONTWAIT),
      );
      if (result === -ERRNO.EINTR) continue;
      if (result === -ERRNO.EAGAIN) {
        descriptor.readable = false;
        return;
      }
      if (kind === KIND.RECV_ALL && result > 0 && done + result < length) {
        ops.done[slot] = done + result;
        continue;
      }
      descriptor.incoming.shift(ops);
      this.finish(slot, kind === KIND.RECV_ALL && result >= 0 ? done + result : result);
    }
  }

  #pumpOutgoing(descriptor: Descriptor): void {
    const { fd, outgoing } = descriptor;
    while (outgoing.head !== NO_SLOT) {
      const ofFile = this.ops.isFileDue(outgoing.head);
      const pieces = ofFile ? 0 : descriptor.gather(this.ops);
      descriptor.lastSending = NO_SLOT;
      const flags = MSG_DONTWAIT | MSG_NOSIGNAL;
      let result = ofFile ? this.sendFileNow(descriptor) : 0;
      if (pieces === 1) {
        const { firstPieceAddress, firstPieceLength } = descriptor;
        result = negErrno(libc.send(fd, firstPieceAddress, firstPieceLength, flags));
      } else if (pieces > 1) {
        result = negErrno(libc.sendmsg(fd, descriptor.messageAddress, flags));
      }
      if (result === -ERRNO.EINTR) continue;
      if (result === -ERRNO.EAGAIN) {
        descriptor.writable = false;
        return;
      }
      if (result < 0) this.failSends(descriptor, result);
      else this.settleSends(descriptor, result);
    }
  }

  /** Finishes the descriptor's polls and its connect if they are ready. */
  #checkWatching(descriptor: Descriptor): void {
    if (descriptor.watching.head === NO_SLOT) return;
    const ops = this.ops;
    for (let slot = descriptor.watching.cutAfter(ops, NO_SLOT); slot !== NO_SLOT;) {
      const next = ops.next[slot]!;
      const result = ops.kind[slot] === KIND.POLL
        ? this.#poll(descriptor.fd, POLLIN)
        : this.#connected(descriptor.fd);
      if (result === -ERRNO.EAGAIN) descriptor.watching.push(ops, slot);
      else this.finish(slot, result);
      slot = next;
    }
  }

  #unwatch(descriptor: Descriptor, wanted: number): void {
    const ops = this.ops;
    for (let slot = descriptor.watching.cutAfter(ops, NO_SLOT); slot !== NO_SLOT;) {
      const next = ops.next[slot]!;
      if (slot !== wanted) descriptor.watching.push(ops, slot);
      slot = next;
    }
  }

  /** Returns the current poll(2) event bits, or -EAGAIN if there are none. */
  #poll(fd: number, events: number): number {
    this.#pollfd[0] = fd;
    this.#pollfd[1] = events;
    const count = negErrno(libc.poll(this.#pollfd, 1, 0));
    if (count <= 0) return count === 0 || count === -ERRNO.EINTR ? -ERRNO.EAGAIN : count;
    return this.#pollfd[1]! >>> 16;
  }

  /**
   * Returns the result of a connect, which is 0, a negated errno, or -EAGAIN while it is in
   * progress.
   */
  #connected(fd: number): number {
    if (this.#poll(fd, POLLOUT) === -ERRNO.EAGAIN) return -ERRNO.EAGAIN;
    this.#optionLength[0] = 4;
    libc.getsockopt(fd, SOL_SOCKET, SO_ERROR, this.#option, this.#optionLength);
    if (this.#option[0] !== 0) return -this.#option[0]!;
    // An unconnected socket also polls as ready and has no error, so confirm that there is a peer.
    this.#nameLength[0] = this.#name.length;
    const result = negErrno(libc.getpeername(fd, this.#name, this.#nameLength));
    return result === -ERRNO.ENOTCONN ? -ERRNO.EAGAIN : result;
  }
}

export function createEpollEngine(): Engine {
  return new EpollEngine();
}
