/**
 * Appends to a file on a thread of the C library (aio(7)). Unlike the runtime's asynchronous
 * writes, these writes can be awaited for a limited time. On a healthy disk, the last messages
 * before a crash are therefore written, and a disk that hangs does not block the agent.
 *
 * @module
 */
import { aio, AIOCB, SIGEV } from "../aio.ts";
import { ERRNO } from "../errno.ts";
import { libc, negErrno } from "../libc.ts";

const F_GETFL = 3;
const F_SETFL = 4;
const O_APPEND = 0o2000;
/** The total number of milliseconds per second for which new writes may block the thread. */
const WAIT_BUDGET_MS = 20;

/**
 * Keeps unfinished writes from being garbage-collected, because libc uses their memory even if the
 * caller has abandoned them.
 */
const inFlight = new Set<BackgroundWrite>();
let budget = { since: -Infinity, left: 0 };

/** A single background write. */
export class BackgroundWrite {
  /** The `struct aiocb`, followed by the data. */
  readonly #block: Uint8Array<ArrayBuffer>;
  readonly #address: bigint;
  #result: number | null = null;

  /** Starts the write. This sets O_APPEND on the descriptor permanently. */
  constructor(fd: number, bytes: Uint8Array) {
    libc.fcntl(fd, F_SETFL, libc.fcntl(fd, F_GETFL, 0) | O_APPEND);
    this.#block = new Uint8Array(new ArrayBuffer(AIOCB.bytes + bytes.length));
    this.#block.set(bytes, AIOCB.bytes);
    this.#address = Deno.UnsafePointer.value(Deno.UnsafePointer.of(this.#block));
    const view = new DataView(this.#block.buffer);
    view.setInt32(AIOCB.fd, fd, true);
    view.setBigUint64(AIOCB.buffer, this.#address + BigInt(AIOCB.bytes), true);
    view.setUint32(AIOCB.length, bytes.length, true);
    view.setInt32(AIOCB.notify, SIGEV.none, true);
    const begun = negErrno(aio.aio_write(this.#block));
    if (begun < 0) this.#result = begun;
    else inFlight.add(this);
    const now = performance.now();
    if (now - budget.since > 1000) budget = { since: now, left: WAIT_BUDGET_MS };
    this.result(budget.left);
    budget.left -= performance.now() - now;
  }

  /**
   * Waits up to the given number of milliseconds. Returns the number of bytes written, a negated
   * errno, or null if the write is still in progress.
   */
  result(timeoutMs = 0): number | null {
    const end = performance.now() + timeoutMs;
    while (this.#result === null) {
      const errno = aio.aio_error(this.#block);
      const left = Math.floor((end - performance.now()) * 1e6);
      if (errno !== ERRNO.EINPROGRESS) {
        this.#result = errno === 0 ? aio.aio_return(this.#block) : -errno;
        inFlight.delete(this);
      } else if (left > 0) {
        const time = BigInt64Array.of(BigInt(Math.floor(left / 1e9)), BigInt(left % 1e9));
        aio.aio_suspend(BigUint64Array.of(this.#address), 1, time);
      } else break;
    }
    return this.#result;
  }
}
