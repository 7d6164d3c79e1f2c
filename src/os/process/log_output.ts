/**
 * Log output that never blocks the writer. The reader may stall, as journald does when its disk is
 * full.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { ERRNO } from "../errno.ts";
import { libc, negErrno } from "../libc.ts";
import { WriteAside } from "./write_aside.ts";

const POLLOUT = 4;
const SEEK_CUR = 1;
/** What poll(2) calls ready takes so many bytes at once, pipe(7). */
const PIPE_BUF = 4096;
/** Bytes that are kept for a slow reader. */
const MOST = 256 * 1024;
/** How often it is asked again, milliseconds. */
const RETRY = 20;
/** How long the last words wait for it, milliseconds. */
const LAST_WAIT = 500;

/** Whether the other end of a pipe or a terminal has gone. */
export function hasLostReader(fd: number): boolean {
  return libc.poll(new Int32Array([fd, 0]), 1, 0) > 0;
}

/** Lines to a descriptor. Beyond {@link MOST} bytes in waiting they are dropped, and counted. */
export class LogOutput {
  readonly #fd: number;
  readonly #waiting: Uint8Array<ArrayBuffer>[] = [];
  /** A file is always ready, says poll(2), also when its disk hangs. */
  readonly #isFile: boolean;
  #aside: WriteAside | null = null;
  #size = 0;
  #lost = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** `fd` stays its owner's. */
  constructor(fd: number) {
    this.#fd = fd;
    this.#isFile = libc.lseek(fd, 0, SEEK_CUR) >= 0;
  }

  /** Writes a line, which ends with its line feed, now or when the reader gets on. */
  write(line: string): void {
    const bytes = new TextEncoder().encode(line);
    if (this.#size + bytes.length > MOST) {
      this.#lost++;
      return;
    }
    this.#add(bytes);
    if (this.#timer === undefined) this.#flush(0);
  }

  /** Waits a moment for the reader to take the rest, which is then forgotten. */
  close(): void {
    clearTimeout(this.#timer);
    this.#flush(LAST_WAIT);
    clearTimeout(this.#timer);
    this.#waiting.length = 0;
    this.#size = 0;
  }

  #add(bytes: Uint8Array<ArrayBuffer>): void {
    this.#waiting.push(bytes);
    this.#size += bytes.length;
  }

  /** Writes what the reader takes within `patience` milliseconds. */
  #flush(patience: number): void {
    this.#timer = undefined;
    const end = performance.now() + patience;
    while (this.#waiting.length > 0) {
      if (this.#isFile && this.#aside === null) {
        this.#waiting.push(Buffer.concat(this.#waiting.splice(0)));
      }
      const first = this.#waiting[0]!;
      const written = this.#isFile
        ? this.#tryAside(first, end)
        : this.#tryWrite(first.subarray(0, PIPE_BUF), end);
      if (written === -ERRNO.EAGAIN) {
        this.#timer = setTimeout(() => this.#flush(0), RETRY);
        Deno.unrefTimer(this.#timer);
        return;
      }
      // What nobody takes any more is gone.
      const done = written < 0 ? first.length : written;
      this.#size -= done;
      if (done < first.length) this.#waiting[0] = first.subarray(done);
      else this.#waiting.shift();
      if (this.#waiting.length === 0 && this.#lost > 0) this.#tellLost();
    }
  }

  /** How many bytes were written, or a negative error number. */
  #tryWrite(bytes: Uint8Array<ArrayBuffer>, end: number): number {
    const polled = new Uint8Array(8);
    const view = new DataView(polled.buffer);
    view.setInt32(0, this.#fd, true);
    view.setInt16(4, POLLOUT, true);
    const wait = Math.max(0, Math.ceil(end - performance.now()));
    // An error counts as ready: the write tells it.
    if (libc.poll(polled, 1, wait) === 0) return -ERRNO.EAGAIN;
    const written = negErrno(libc.write(this.#fd, bytes, bytes.length));
    return written === -ERRNO.EINTR ? 0 : written;
  }

  /** Tries to write to a file until `end`; a write that is not over is asked for again with the same bytes. */
  #tryAside(bytes: Uint8Array, end: number): number {
    this.#aside ??= new WriteAside(this.#fd, bytes);
    const written = this.#aside.result(end - performance.now());
    if (written !== null) this.#aside = null;
    return written ?? -ERRNO.EAGAIN;
  }

  #tellLost(): void {
    const text = `(${this.#lost} lines were dropped because the log was not being read)\n`;
    this.#lost = 0;
    this.#add(new TextEncoder().encode(text));
  }
}
