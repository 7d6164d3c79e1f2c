/**
 * The {@link Engine} that uses io_uring. One system call per `wait` submits all new operations and
 * collects all completed ones.
 *
 * The kernel identifies an operation by its slot in the operation table. A slot is reused only
 * after its completion has arrived, so a completion never refers to the wrong operation.
 *
 * @module
 */
import type { Descriptor } from "./descriptor.ts";
import type { Engine, SharingEngine } from "./engine.ts";
import { BaseEngine } from "./engine_base.ts";
import { EPOLL, Epoll } from "./epoll.ts";
import { ERRNO } from "../errno.ts";
import { canRunInline, DISK_STALL_MS, provesDisk, runInline } from "./inline_io.ts";
import { IoUring, WATCHED_FLAGS } from "./io_uring.ts";
import { IN_KERNEL_THREAD, OP } from "./io_uring_abi.ts";
import { Entries } from "./io_uring_entries.ts";
import { check, libc, negErrno, OsError } from "../libc.ts";
import { empty, KIND, NO_SLOT } from "./op_table.ts";
import { SpinWait } from "./spin_wait.ts";

const SOCK_CLOEXEC = 0o2000000;
const MSG_DONTWAIT = 0x40;
const MSG_WAITALL = 0x100;
const MSG_NOSIGNAL = 0x4000;
const F_SETFL = 4;
const O_NONBLOCK = 0o4000;
const POLLOUT = 4;
/** The tag of cancel requests. Their completions are ignored. */
const CANCEL_TAG = 0xffffffff;
/**
 * The number of consecutive calls of `wait` that may report synchronous results without entering
 * the ring.
 */
const TURNS_WITHOUT_KERNEL = 4;
/**
 * The number of operations that one request needs. If more complete between two sleeps, the thread
 * does not spin, because sleeping produces larger batches.
 */
const OPS_PER_REQUEST = 4;
/**
 * The limit on io_uring's kernel threads. It exceeds the number of disk operations that all volumes
 * of a thread can have in progress.
 */
const KERNEL_THREADS = 65_536;

class IoUringEngine extends BaseEngine {
  readonly name = "io_uring";
  protected readonly nonBlocking = false;
  readonly #ring: IoUring;
  readonly #entries: Entries;
  readonly sharesThread: boolean;
  /**
   * The slots to submit in the next `wait`, such as those with the remainder of a short transfer.
   */
  #again: number[] = [];
  /**
   * The slots of buffered reads and writes that the next `wait` executes synchronously, after the
   * sends.
   */
  readonly #cached: number[] = [];
  /** The slots of two-buffer receives that the next `wait` tries synchronously. */
  readonly #vectoredReceives: number[] = [];
  /** The number of disk operations in progress. */
  #diskOps = 0;
  /**
   * The time in milliseconds at which the ring last completed a disk operation, or received one
   * while it had none.
   */
  #diskMovedAt = 0;
  readonly #spin = new SpinWait();
  #turnsWithoutKernel = 0;
  /** The value of `reported` before the last sleep. */
  #reportedBefore = 0;
  readonly #hasWork = () => this.#ring.hasWork;
  readonly #onCompletion = (tag: number, result: number) => {
    if (tag !== CANCEL_TAG) this.#completed(tag, result);
  };

  constructor(ring: IoUring, sharesThread: boolean) {
    super();
    this.#ring = ring;
    this.sharesThread = sharesThread;
    const diskFlags = sharesThread ? IN_KERNEL_THREAD : 0;
    this.#entries = new Entries(ring, this.ops, diskFlags, this.#onCompletion);
  }

  get fd(): number {
    return this.#ring.fd;
  }

  get isIdle(): boolean {
    return !this.hasListedSends &&
      this.done.length + this.#again.length + this.#vectoredReceives.length +
            this.#ring.unsubmitted === 0;
  }

  protected startDisk(descriptor: Descriptor, slot: number): void {
    descriptor.inFlight++;
    const quick = !this.sharesThread && canRunInline(this.ops, descriptor, slot);
    if (!quick && this.#diskOps === this.#cached.length) this.#diskMovedAt = performance.now();
    this.#diskOps++;
    if (quick) this.#cached.push(slot);
    else this.#issue(slot);
  }

  protected startIncoming(descriptor: Descriptor): void {
    if (descriptor.receiving) return;
    descriptor.receiving = true;
    descriptor.inFlight++;
    this.#startReceive(descriptor);
  }

  /**
   * The ring polls the listener indirectly, through an epoll instance, which holds no reference to
   * the socket. A socket that the ring references can outlive a killed process by minutes on a busy
   * machine, so the restarted agent would find its port in use.
   */
  protected startAccept(descriptor: Descriptor, slot: number): void {
    descriptor.inFlight++;
    if (descriptor.watch === undefined) {
      check(libc.fcntl(descriptor.fd, F_SETFL, O_NONBLOCK), "fcntl", `descriptor ${descriptor.fd}`);
      descriptor.watch = new Epoll();
      const added = descriptor.watch.add(descriptor.fd, EPOLL.IN);
      if (added < 0) throw new OsError("epoll_ctl", added, `descriptor ${descriptor.fd}`);
    }
    this.#issue(slot);
  }

  protected startConnect(descriptor: Descriptor, slot: number): void {
    descriptor.inFlight++;
    this.ops.address[slot] = descriptor.sockaddrAddress;
    this.#issue(slot);
  }

  protected startPoll(descriptor: Descriptor, slot: number): void {
    descriptor.inFlight++;
    this.#issue(slot);
  }

  protected startSends(descriptor: Descriptor): void {
    if (descriptor.lastSending !== NO_SLOT) return;
    const ops = this.ops;
    const { fd, outgoing } = descriptor;
    let pieces = 0;
    do {
      while (outgoing.head !== NO_SLOT && ops.isFileDue(outgoing.head)) {
        if (!this.#continueFileSend(descriptor)) return;
      }
      pieces = descriptor.gather(ops);
    } while (pieces > 0 && this.#sentAtOnce(descriptor, pieces));
    if (pieces === 0) {
      descriptor.lastSending = NO_SLOT;
      this.settleSends(descriptor, 0);
      return;
    }
    descriptor.inFlight++;
    // Without MSG_WAITALL a stream send completes with what fits into the socket buffer.
    const flags = MSG_NOSIGNAL | MSG_WAITALL;
    if (pieces === 1) {
      const { firstPieceAddress, firstPieceLength } = descriptor;
      this.#entries.prepare(
        OP.SEND,
        fd,
        0,
        firstPieceAddress,
        firstPieceLength,
        flags,
        outgoing.head,
      );
    } else {
      this.#entries.prepare(OP.SENDMSG, fd, 0, descriptor.messageAddress, 1, flags, outgoing.head);
    }
  }

  protected cancelAll(descriptor: Descriptor): void {
    const ops = this.ops;
    const { incoming, outgoing, lastSending } = descriptor;
    // Operations that are only queued have not been submitted, so they can finish immediately.
    const firstIncoming = descriptor.receiving ? incoming.head : NO_SLOT;
    this.finishChain(incoming.cutAfter(ops, firstIncoming), -ERRNO.ECANCELED);
    this.finishChain(outgoing.cutAfter(ops, lastSending), -ERRNO.ECANCELED);
    if (descriptor.inFlight === 0) return;
    for (let slot = 0; slot < ops.capacity; slot++) {
      if (ops.kind[slot] === 0 || ops.fd[slot] !== descriptor.fd) continue;
      if (ops.canceled[slot] === 1) continue;
      ops.canceled[slot] = 1;
      // Sends that share a message were submitted under the slot of the first one.
      if (ops.isSend(slot) && slot !== outgoing.head) continue;
      // This entry precedes any reuse of the slot in the ring, so it cannot cancel a later
      // operation.
      this.#entries.prepare(OP.ASYNC_CANCEL, -1, 0, slot, 0, 0, CANCEL_TAG);
    }
  }

  protected collect(timeoutMs: number): void {
    const ring = this.#ring;
    this.#receiveVectored();
    this.#useCache();
    this.#startAgain();
    if (this.done.length > 0) {
      // Report these results first, because the operations that they trigger may also complete
      // synchronously.
      if (++this.#turnsWithoutKernel <= TURNS_WITHOUT_KERNEL) return;
      this.#enter(0, 0);
    } else if (ring.ready > 0 || timeoutMs === 0 || this.#sendsHeldBack()) {
      this.#enter(0, 0);
    } else {
      this.#sleep(timeoutMs);
    }
    this.#turnsWithoutKernel = 0;
    ring.forEachCompletion(this.#onCompletion);
  }

  protected forget(_descriptor: Descriptor): void {
    // The ring keeps no state for a descriptor without operations.
  }

  /**
   * Starts the deferred sends, because the thread is about to sleep. Returns true if any have
   * completed.
   */
  #sendsHeldBack(): boolean {
    this.startListedSends(true);
    return this.done.length > 0;
  }

  #sleep(timeoutMs: number): void {
    const ring = this.#ring;
    const few = this.reported - this.#reportedBefore <= OPS_PER_REQUEST;
    this.#reportedBefore = this.reported;
    // Do not spin during disk I/O. It would not finish sooner, and the driver or hypervisor needs
    // the processor.
    if (ring.signalsWork && this.#spin.due(few && this.#diskOps === 0)) {
      if (ring.unsubmitted > 0) {
        this.#enter(0, 0);
        if (ring.ready > 0) return;
      }
      // The kernel's flag can stay set although there is no work, so this call must be able to sleep.
      if (this.#spin.spin(this.#hasWork)) return this.#enter(1, timeoutMs);
    }
    this.#enter(1, timeoutMs);
    this.#spin.slept();
  }

  protected release(): void {
    this.#ring.close();
  }

  /**
   * Executes the queued buffered I/O synchronously. An operation that fails, is incomplete or could
   * block on the disk is submitted to the ring instead.
   */
  #useCache(): void {
    const ops = this.ops;
    const slots = this.#cached;
    const mayHang = slots.length > 0 && this.#diskMayHang;
    for (let i = 0; i < slots.length; i++) {
      const slot = slots[i]!;
      if (ops.canceled[slot] !== 0) {
        this.#ended(slot, -ERRNO.ECANCELED);
        continue;
      }
      const isDone = !(mayHang && ops.kind[slot] === KIND.WRITE) &&
        runInline(ops, this.#descriptorOf(slot), slot, this.message);
      if (isDone) this.#ended(slot, ops.length[slot]!);
      else this.#issue(slot);
    }
    empty(slots);
  }

  /** True if the ring has disk operations that are making no progress. */
  get #diskMayHang(): boolean {
    return this.#diskOps > this.#cached.length &&
      performance.now() - this.#diskMovedAt > DISK_STALL_MS;
  }

  /**
   * Starts the receive at the head of `incoming`. A two-buffer receive is first tried
   * synchronously, because the ring's RECV takes only one buffer.
   */
  #startReceive(descriptor: Descriptor): void {
    const slot = descriptor.incoming.head;
    if (this.ops.lengthB[slot] === 0) return this.#issue(slot);
    descriptor.receivesMore = true;
    this.#vectoredReceives.push(slot);
  }

  #receiveVectored(): void {
    const ops = this.ops;
    const slots = this.#vectoredReceives;
    for (let i = 0; i < slots.length; i++) {
      const slot = slots[i]!;
      this.#descriptorOf(slot).receivesMore = false;
      if (ops.canceled[slot] !== 0) {
        this.#ended(slot, -ERRNO.ECANCELED);
        continue;
      }
      const count = this.receiveNow(slot);
      if (count === 0 || count >= ops.length[slot]!) {
        this.#ended(slot, count);
        continue;
      }
      // Let the ring receive the rest of the first buffer, or report the error.
      if (count > 0) ops.done[slot] = count;
      this.#issue(slot);
    }
    empty(slots);
  }

  /** Sends as much as possible without blocking. Returns false if nothing was sent. */
  #sentAtOnce(descriptor: Descriptor, pieces: number): boolean {
    const flags = MSG_DONTWAIT | MSG_NOSIGNAL;
    const { fd } = descriptor;
    const sent = negErrno(
      pieces === 1
        ? libc.send(fd, descriptor.firstPieceAddress, descriptor.firstPieceLength, flags)
        : libc.sendmsg(fd, descriptor.messageAddress, flags),
    );
    if (sent <= 0) return false;
    this.settleSends(descriptor, sent);
    return true;
  }

  /** Continues a file send. If the socket is full, polls it through the ring and returns false. */
  #continueFileSend(descriptor: Descriptor): boolean {
    const { fd, outgoing } = descriptor;
    const sent = this.sendFileNow(descriptor);
    if (sent > 0) this.settleSends(descriptor, sent);
    else if (sent === -ERRNO.EAGAIN) {
      descriptor.inFlight++;
      descriptor.lastSending = outgoing.head;
      this.#entries.prepare(OP.POLL_ADD, fd, 0, 0, 0, POLLOUT, outgoing.head);
      return false;
    } else if (sent !== -ERRNO.EINTR) this.failSends(descriptor, sent);
    return true;
  }

  #enter(minComplete: number, timeoutMs: number, isRepeated = false): void {
    const result = this.#ring.submitAndWait(minComplete, timeoutMs);
    // The call timed out or was interrupted, or completions must be read before more can be
    // submitted.
    if (result >= 0 || result === -ERRNO.ETIME || result === -ERRNO.EINTR) return;
    if (result === -ERRNO.EBUSY || result === -ERRNO.EAGAIN) return;
    if (isRepeated) throw new OsError("io_uring_enter", result);
    // The runtime can overwrite errno before it is read. A real error occurs again.
    this.#enter(minComplete, timeoutMs, true);
  }

  #issue(slot: number): void {
    this.#entries.issue(slot, this.#descriptorOf(slot));
  }

  #startAgain(): void {
    if (this.#again.length === 0) return;
    const slots = this.#again;
    this.#again = [];
    for (const slot of slots) {
      if (this.ops.canceled[slot] === 0) this.#issue(slot);
      else this.#ended(slot, -ERRNO.ECANCELED);
    }
  }

  /** Handles a completion, which may cover only a part of the operation. */
  #completed(slot: number, result: number): void {
    const ops = this.ops;
    const kind = ops.kind[slot]!;
    if (ops.isSend(slot)) return this.#sendCompleted(slot, result);
    if (provesDisk(ops, slot)) this.#diskMovedAt = performance.now();
    if (kind === KIND.ACCEPT && result >= 0) return this.#accept(slot);
    if (result === -ERRNO.EINTR || result === -ERRNO.EAGAIN) {
      if (ops.mayRetry(slot)) this.#again.push(slot);
      else this.#ended(slot, ops.canceled[slot] === 1 ? -ERRNO.ECANCELED : result);
      return;
    }
    const carriesOn = kind === KIND.READ || kind === KIND.WRITE || kind === KIND.RECV_ALL;
    if (!carriesOn || result < 0) return this.#ended(slot, result);
    const done = ops.done[slot]! + result;
    ops.done[slot] = done;
    if (result === 0 || done >= ops.length[slot]!) return this.#ended(slot, done);
    ops.retries[slot] = 0;
    this.#again.push(slot);
  }

  /**
   * Accepts a connection after the listener became readable. Polls again if the connection is no
   * longer there.
   */
  #accept(slot: number): void {
    const ops = this.ops;
    const accepted = negErrno(libc.accept4(ops.fd[slot]!, 0, 0, SOCK_CLOEXEC));
    if (accepted === -ERRNO.EAGAIN || accepted === -ERRNO.EINTR) this.#again.push(slot);
    else this.#ended(slot, accepted);
  }

  #sendCompleted(slot: number, result: number): void {
    const ops = this.ops;
    const descriptor = this.#descriptorOf(slot);
    descriptor.inFlight--;
    descriptor.lastSending = NO_SLOT;
    if (result > 0) {
      // For a file send, this is the result of a poll and not a byte count.
      if (!ops.isFileDue(slot)) this.settleSends(descriptor, result);
      const head = descriptor.outgoing.head;
      if (head !== NO_SLOT && ops.canceled[head] === 1) {
        this.failSends(descriptor, -ERRNO.ECANCELED);
      }
    } else if (result < 0 && result !== -ERRNO.EINTR && result !== -ERRNO.EAGAIN) {
      this.failSends(descriptor, result);
    } else if (!ops.mayRetry(slot)) {
      const failure = ops.canceled[slot] === 1 ? -ERRNO.ECANCELED : result || -ERRNO.EIO;
      this.failSends(descriptor, failure);
    }
    if (descriptor.outgoing.head !== NO_SLOT) this.listForSending(descriptor);
    this.closeIfIdle(descriptor);
  }

  /** Finishes an operation, and schedules the descriptor's next receive if this was one. */
  #ended(slot: number, result: number): void {
    const ops = this.ops;
    const kind = ops.kind[slot]!;
    const descriptor = this.#descriptorOf(slot);
    descriptor.inFlight--;
    if (kind <= KIND.FALLOCATE) this.#diskOps--;
    if (kind === KIND.RECV || kind === KIND.RECV_ALL) {
      descriptor.incoming.shift(ops);
      const next = descriptor.incoming.head;
      descriptor.receiving = next !== NO_SLOT;
      if (next !== NO_SLOT) {
        descriptor.inFlight++;
        this.#again.push(next);
      }
    }
    this.finish(slot, result);
    this.closeIfIdle(descriptor);
  }

  #descriptorOf(slot: number): Descriptor {
    const descriptor = this.descriptors[this.ops.fd[slot]!];
    if (this.ops.kind[slot] === 0 || descriptor === undefined) {
      throw new Error(`io_uring completed slot ${slot}, which was not in use`);
    }
    return descriptor;
  }
}

/**
 * Creates an io_uring engine, or throws an OsError if io_uring is unavailable. `ladder` lists the
 * sets of setup flags to try.
 */
export function createIoUringEngine(entries = 256, ladder?: readonly number[]): Engine {
  return new IoUringEngine(new IoUring(entries, ladder), false);
}

/** Makes an engine for a thread that has several. Throws an OsError if the kernel does not allow it. */
export function createSharingEngine(): SharingEngine {
  const ring = new IoUring(256, WATCHED_FLAGS);
  try {
    ring.allowKernelThreads(KERNEL_THREADS);
  } catch (error) {
    ring.close();
    throw error;
  }
  return new IoUringEngine(ring, true);
}
