/**
 * Wakes a thread that is blocked in an engine, through an eventfd(2) counter that the thread polls.
 *
 * The descriptor is a plain number that is valid in every Worker of the process. It is used as
 * follows:
 *
 * 1. The worker keeps `engine.pollIn(fd, TAG)` pending.
 * 2. Another thread writes to shared memory and then calls {@link signalEvent}.
 * 3. The worker's `wait` reports TAG. The worker calls {@link drainEvent}, polls again, and then
 *    reads the memory.
 *
 * @module
 */
import { ERRNO } from "../errno.ts";
import { check, lastErrno, libc, throwErrno } from "../libc.ts";

const EFD_CLOEXEC = 0o2000000;
const EFD_NONBLOCK = 0o4000;

const one = new Uint32Array([1, 0]);
const counter = new Uint32Array(2);

/** Creates an eventfd with a count of 0. It must be closed through the engine that polls it. */
export function createEvent(): number {
  return check(libc.eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), "eventfd");
}

/** Wakes the thread that polls the eventfd. A signal that precedes the poll is not lost. */
export function signalEvent(fd: number): void {
  // EAGAIN means that the counter is at its maximum, so the reader will wake anyway.
  if (libc.write(fd, one, 8) < 0 && lastErrno() !== ERRNO.EAGAIN) throwErrno("write", "eventfd");
}

/** Resets the event. Returns true if it was signalled since the previous reset. */
export function drainEvent(fd: number): boolean {
  return takeEventCount(fd) > 0;
}

/** Resets the event, and returns the sum of its signals, which must be less than 2^32. */
export function takeEventCount(fd: number): number {
  if (libc.read(fd, counter, 8) >= 0) return counter[0]!;
  if (lastErrno() !== ERRNO.EAGAIN) throwErrno("read", "eventfd");
  return 0;
}
