/** Executes the disk operations of an epoll engine in other threads, as io_uring does in the kernel's. */
import { DiskThread } from "./disk_thread.ts";
import { createEvent, takeEventCount } from "./eventfd.ts";
import { closeQuietly, libc } from "../libc.ts";
import { KIND, NO_SLOT, type OpTable } from "./op_table.ts";

const PROT_NONE = 0;
const MAP_SHARED = 1;
const MS_SYNC = 4;
const F_DUPFD_CLOEXEC = 1030;
/** One descriptor occupies at most this many threads, so that a hung file delays no other. */
const THREADS_PER_FILE = 4;
/** Each thread has one bit in the counter of the eventfd. */
const MAX_THREADS = 31;
/** A thread needs 7 MB, so one is added only for an operation that has waited this many milliseconds. */
const GROW_AFTER_MS = 5;
/** A thread needs ten descriptors, and the runtime aborts the whole process if it cannot get them. */
const SPARE_DESCRIPTORS = 64;
const SHORTAGE_RETRY_MS = 100;

interface Place {
  readonly thread: DiskThread;
  /** The operation in progress, or NO_SLOT. */
  slot: number;
  /** The address at which the range of a flush is mapped, or 0. */
  mapping: number;
}

/** The threads of one engine. Each attempt at an operation is one system call. */
export class DiskThreads {
  /** An eventfd that becomes readable when `collect` has results. */
  readonly fd = createEvent();
  readonly #ops: OpTable;
  readonly #places: Place[] = [];
  /** The operations that wait for a thread, in order of arrival. */
  #waiting: { readonly slot: number; readonly since: number }[] = [];

  constructor(ops: OpTable) {
    this.#ops = ops;
  }

  /** The number of operations that wait or are in progress. */
  get pending(): number {
    let count = this.#waiting.length;
    for (const { slot } of this.#places) if (slot !== NO_SLOT) count++;
    return count;
  }

  /** Queues the part of an operation that is not done. */
  add(slot: number): void {
    this.#waiting.push({ slot, since: performance.now() });
  }

  /** Starts waiting operations. Returns the milliseconds until it must be called again, or Infinity. */
  dispatch(): number {
    for (let i = 0, fullFd = -1; i < this.#waiting.length;) {
      const { slot, since } = this.#waiting[i]!;
      const fd = this.#ops.fd[slot]!;
      if (fd === fullFd || this.#threadsOf(fd) >= THREADS_PER_FILE) {
        fullFd = fd;
        i++;
        continue;
      }
      let place = this.#places.find((it) => it.slot === NO_SLOT);
      if (place === undefined) {
        if (this.#places.length === MAX_THREADS) break;
        const left = since + GROW_AFTER_MS - performance.now();
        if (left > 0 && this.#places.length > 0) return left;
        if (!hasSpareDescriptors(this.fd)) return SHORTAGE_RETRY_MS;
        place = this.#grow();
      }
      this.#waiting.splice(i, 1);
      this.#start(place, slot);
    }
    return Infinity;
  }

  /** Reports the calls that have returned. A read or write may have been short. */
  collect(onResult: (slot: number, result: number) => void): void {
    const signals = takeEventCount(this.fd);
    for (let index = 0; index < this.#places.length; index++) {
      if ((signals & 1 << index) === 0) continue;
      const place = this.#places[index]!;
      const { slot } = place;
      this.#unmap(place);
      place.slot = NO_SLOT;
      onResult(slot, place.thread.result);
    }
  }

  /** Removes and returns the operations of a descriptor that have not begun. */
  withdraw(fd: number): number[] {
    const isOwn = (slot: number) => this.#ops.fd[slot] === fd;
    const slots = this.#waiting.map(({ slot }) => slot).filter(isOwn);
    if (slots.length > 0) this.#waiting = this.#waiting.filter(({ slot }) => !isOwn(slot));
    return slots;
  }

  /** Ends the threads. One that hangs keeps its memory and the eventfd, which it may still use. */
  close(): void {
    for (const place of this.#places) {
      place.thread.end();
      // A mapping would keep the file open and locked for ever.
      this.#unmap(place);
      if (place.slot === NO_SLOT) place.thread.message.free();
    }
    if (this.#places.every(({ slot }) => slot === NO_SLOT)) closeQuietly(this.fd);
  }

  #threadsOf(fd: number): number {
    let count = 0;
    for (const { slot } of this.#places) if (slot !== NO_SLOT && this.#ops.fd[slot] === fd) count++;
    return count;
  }

  #grow(): Place {
    const thread = new DiskThread(this.fd, 1 << this.#places.length);
    const place = { thread, slot: NO_SLOT, mapping: 0 };
    this.#places.push(place);
    return place;
  }

  #start(place: Place, slot: number): void {
    const [ops, { thread }] = [this.#ops, place];
    const [kind, fd, flags, done] = [
      ops.kind[slot],
      ops.fd[slot]!,
      ops.flags[slot]!,
      ops.done[slot]!,
    ];
    const [position, length] = [ops.position[slot]! + done, ops.length[slot]! - done];
    place.slot = slot;
    if (kind === KIND.FALLOCATE) return thread.start("fallocate", fd, flags, position, length);
    if (kind === KIND.FLUSH) {
      // Linux has no fdatasync(2) of a range. Unlike sync_file_range(2), msync(2) also flushes the
      // cache of the disk itself.
      place.mapping = length === 0 ? 0 : mapRange(fd, position, length);
      if (place.mapping === 0) return thread.start("fdatasync", fd);
      return thread.start("msync", place.mapping, length, MS_SYNC);
    }
    thread.message.set(0, ops.address[slot]! + done, length);
    const call = kind === KIND.READ ? "preadv2" : "pwritev2";
    thread.start(call, fd, thread.message.pieces, 1, position, flags);
  }

  #unmap(place: Place): void {
    if (place.mapping !== 0) libc.munmap(place.mapping, this.#ops.length[place.slot]!);
    place.mapping = 0;
  }
}

/** Returns the address of a shared mapping, or 0 if the file system does not support one. */
function mapRange(fd: number, position: number, length: number): number {
  const pointer = libc.mmap(null, length, PROT_NONE, MAP_SHARED, fd, position);
  const address = Number(Deno.UnsafePointer.value(pointer));
  return address > Number.MAX_SAFE_INTEGER ? 0 : address;
}

function hasSpareDescriptors(fd: number): boolean {
  const copies = Array.from(
    { length: SPARE_DESCRIPTORS },
    () => libc.fcntl(fd, F_DUPFD_CLOEXEC, 0),
  );
  for (const copy of copies) if (copy >= 0) closeQuietly(copy);
  return copies.every((copy) => copy >= 0);
}
