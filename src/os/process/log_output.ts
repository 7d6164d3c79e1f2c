/**
 * Log output that never blocks the writer. The reader may stall, as journald does when its disk is
 * full.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { ERRNO } from "../errno.ts";
import { libc, negErrno } from "../libc.ts";
import { BackgroundWrite } from "./background_write.ts";

const POLLOUT = 4;
const SEEK_CUR = 1;
/** A pipe that poll(2) reports as writable accepts this many bytes without blocking (pipe(7)). */
const PIPE_BUF = 4096;
/** The maximum number of bytes buffered for a slow reader. */
const MAX_BUFFERED_BYTES = 256 * 1024;
/** The interval between attempts to write, in milliseconds. */
const RETRY = 20;
/** How long `close` waits for the reader, in milliseconds. */
const CLOSE_TIMEOUT_MS = 500;

/** Whether the other end of a pipe or terminal has been closed. */
export function hasLostReader(fd: number): boolean {
  return libc.poll(new Int32Array([fd, 0]), 1, 0) > 0;
}

/**
 * Writes lines to a descriptor. While the buffer is full, further lines are dropped and counted.
 */
export class LogOutput {
  readonly #fd: number;
  readonly #waiting: Uint8Array<ArrayBuffer>[] = [];
  /**
   * Files need background writes, because poll(2) reports them as writable even if the disk hangs.
   */
  readonly #isFile: boolean;
  #backgroundWrite: BackgroundWrite | null = null;
  #size = 0;
  #lost = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** The caller remains responsible for closing `fd`. */
  constructor(fd: number) {
    this.#fd = fd;
    this.#isFile = libc.lseek(fd, 0, SEEK_CUR) >= 0;
  }

  /** Writes a line, or buffers it until the reader catches up. The line must end with a newline. */
  write(line: string): void {
    const bytes = new TextEncoder().encode(line);
    if (this.#size + bytes.length > MAX_BUFFERED_BYTES) {
      this.#lost++;
      return;
    }
    this.#add(bytes);
    if (this.#timer === undefined) this.#flush(0);
  }

  /** Waits briefly for the reader, and then discards any remaining output. */
  close(): void {
    clearTimeout(this.#timer);
    this.#flush(CLOSE_TIMEOUT_MS);
    clearTimeout(this.#timer);
    this.#waiting.length = 0;
    this.#size = 0;
  }

  #add(bytes: Uint8Array<ArrayBuffer>): void {
    this.#waiting.push(bytes);
    this.#size += bytes.length;
  }

  /** Writes as much as the reader accepts within the given number of milliseconds. */
  #flush(timeoutMs: number): void {
    this.#timer = undefined;
    const end = performance.now() + timeoutMs;
    while (this.#waiting.length > 0) {
      if (this.#isFile && this.#backgroundWrite === null) {
        this.#waiting.push(Buffer.concat(this.#waiting.splice(0)));
      }
      const first = this.#waiting[0]!;
      const written = this.#isFile
        ? this.#tryInBackground(first, end)
        : this.#tryWrite(first.subarray(0, PIPE_BUF), end);
      if (written === -ERRNO.EAGAIN) {
        this.#timer = setTimeout(() => this.#flush(0), RETRY);
        Deno.unrefTimer(this.#timer);
        return;
      }
      // After a write error, the data is discarded.
      const done = written < 0 ? first.length : written;
      this.#size -= done;
      if (done < first.length) this.#waiting[0] = first.subarray(done);
      else this.#waiting.shift();
      if (this.#waiting.length === 0 && this.#lost > 0) this.#reportDropped();
    }
  }

  /** Returns the number of bytes written, or a negated errno. */
  #tryWrite(bytes: Uint8Array<ArrayBuffer>, end: number): number {
    const polled = new Uint8Array(8);
    const view = new DataView(polled.buffer);
    view.setInt32(0, this.#fd, true);
    view.setInt16(4, POLLOUT, true);
    const wait = Math.max(0, Math.ceil(end - performance.now()));
    // If poll(2) reports an error, the write below returns it.
    if (libc.poll(polled, 1, wait) === 0) return -ERRNO.EAGAIN;
    const written = negErrno(libc.write(this.#fd, bytes, bytes.length));
    return written === -ERRNO.EINTR ? 0 : written;
  }

  /**
   * Writes to a file in the background and waits until `end`. After -EAGAIN, the write is still in
   * progress, and the next call must pass the same bytes.
   */
  #tryInBackground(bytes: Uint8Array, end: number): number {
    this.#backgroundWrite ??= new BackgroundWrite(this.#fd, bytes);
    const written = this.#backgroundWrite.result(end - performance.now());
    if (written !== null) this.#backgroundWrite = null;
    return written ?? -ERRNO.EAGAIN;
  }

  #reportDropped(): void {
    const text = `(${this.#lost} lines were dropped because the log was not being read)\n`;
    this.#lost = 0;
    this.#add(new TextEncoder().encode(text));
  }
}
