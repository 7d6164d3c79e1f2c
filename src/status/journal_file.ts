/** Writes the event log to disk without blocking the agent. */
import { Buffer } from "node:buffer";
import fs from "node:fs";
import { promisify } from "node:util";
import { errorMessage } from "../base/errors.ts";
import { errnoText } from "../os/errno.ts";
import { sleep } from "../os/process/timers.ts";
import { BackgroundWrite } from "../os/process/background_write.ts";

/** The maximum amount of data that is buffered while the disk is stalled. */
const MAX_BUFFERED_BYTES = 4 * 1024 * 1024;
/** The interval at which a pending write is checked. */
const POLL_INTERVAL_MS = 5;
/** Events are logged just before the votes of a failover, whose syncs must not wait for theirs. */
const SYNC_DELAY_MS = 50;
/** How long `flush` waits for the disk. */
const FLUSH_TIMEOUT_MS = 2_000;

export interface JournalFileOptions {
  readonly path: string;
  /** The path to which the file is renamed before it would exceed `maxBytes`. */
  readonly oldPath: string;
  readonly maxBytes: number;
  /** Called once when writes start to fail. */
  readonly onFailure: (why: string) => void;
}

/** Appends lines in order, and syncs them in the background. */
export class JournalFile {
  /** Incremented both at the start and at the end of each rotation. */
  rotations = 0;
  readonly #options: JournalFileOptions;
  #fd: number;
  #size: number;
  readonly #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #write: { readonly bytes: Uint8Array; readonly aside: BackgroundWrite } | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #rotating: Promise<void> | null = null;
  /** The sync in progress. Lines written after it began are covered by the next one. */
  #syncing: Promise<void> | null = null;
  #dirty = false;
  #failed = false;
  #closed = false;

  /** Opens an existing file whose current length is `size`. */
  constructor(options: JournalFileOptions, size: number) {
    this.#options = options;
    this.#fd = fs.openSync(options.path, "a");
    this.#size = size;
  }

  /** Queues a line, which must not end with a newline. */
  append(line: string): void {
    if (this.#closed) return;
    if (this.#waitingBytes > MAX_BUFFERED_BYTES) return this.#fail("the disk is not responding");
    const bytes = new TextEncoder().encode(`${line}\n`);
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    this.#advance();
  }

  /** Synchronously makes all lines durable, unless the disk fails or hangs. */
  flush(): void {
    this.#advance(performance.now() + FLUSH_TIMEOUT_MS);
    try {
      if (this.#write === null) fs.fdatasyncSync(this.#fd);
    } catch (error) {
      this.#fail(errorMessage(error));
    }
  }

  /** Resolves when all queued lines have been written. */
  async written(): Promise<void> {
    while (this.#write !== null || this.#rotating !== null) {
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Makes all lines durable, and closes the file. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    await this.written();
    await this.#syncing;
    fs.closeSync(this.#fd);
  }

  /**
   * Writes the queued lines. With the deadline `end`, it blocks until then if necessary, and skips
   * rotation.
   */
  #advance(end?: number): void {
    clearTimeout(this.#timer);
    while (this.#write !== null || this.#begin(end !== undefined)) {
      const { bytes, aside } = this.#write!;
      const count = aside.result((end ?? 0) - performance.now());
      if (count === null) {
        return void (this.#timer = setTimeout(() => this.#advance(), POLL_INTERVAL_MS));
      }
      this.#write = null;
      this.#size += Math.max(0, count);
      if (count === bytes.length) this.#failed = false;
      else this.#fail(count < 0 ? errnoText(count) : "the disk is full");
      this.#dirty = true;
      this.#syncing ??= this.#sync();
    }
  }

  /** Starts the next write if possible, and returns whether it did. */
  #begin(isLast: boolean): boolean {
    if (this.#waiting.length === 0 || this.#rotating !== null && !isLast) return false;
    let room = isLast ? Infinity : this.#options.maxBytes - this.#size;
    const beyond = this.#waiting.findIndex(({ length }) => (room -= length) < 0);
    if (beyond === 0 && this.#size > 0) {
      this.#rotating = this.#rotate();
      return false;
    }
    const lines = this.#waiting.splice(0, beyond < 0 ? Infinity : Math.max(1, beyond));
    for (const { length } of lines) this.#waitingBytes -= length;
    // A failed write may have left an incomplete line, so begin with a newline.
    const bytes = Buffer.concat(this.#failed ? [Buffer.from("\n"), ...lines] : lines);
    this.#write = { bytes, aside: new BackgroundWrite(this.#fd, bytes) };
    return true;
  }

  async #rotate(): Promise<void> {
    const { path, oldPath } = this.#options;
    await this.#syncing;
    this.rotations++;
    try {
      await Deno.rename(path, oldPath).catch((error) => {
        if (!(error instanceof Deno.errors.NotFound)) throw error;
      });
      const former = this.#fd;
      this.#fd = await promisify(fs.open)(path, "a", 0o600);
      this.#size = 0;
      fs.closeSync(former);
    } catch (error) {
      this.#waiting.length = this.#waitingBytes = 0;
      this.#fail(errorMessage(error));
    }
    this.rotations++;
    this.#rotating = null;
    this.#advance();
  }

  async #sync(): Promise<void> {
    while (this.#dirty) {
      if (!this.#closed) await sleep(SYNC_DELAY_MS);
      this.#dirty = false;
      await promisify(fs.fdatasync)(this.#fd).catch((error) => this.#fail(error.message));
    }
    this.#syncing = null;
  }

  #fail(why: string): void {
    if (this.#failed) return;
    this.#failed = true;
    this.#options.onFailure(why);
  }
}
