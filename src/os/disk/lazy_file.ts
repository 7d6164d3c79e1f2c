/** A small file in the state directory that is written in the background. */
import { basename, dirname } from "node:path";
import { replaceFileInBackground } from "./durable_file.ts";
import { pause, waitAtMost } from "../process/timers.ts";

/**
 * Milliseconds to wait for a pending write, so that a hung disk cannot keep the agent from exiting.
 */
const TIMEOUT_MS = 10_000;

/** Replaces a file atomically, without making the caller wait. */
export class LazyFile {
  readonly #path: string;
  readonly #delayMs: number;
  #hurry = new AbortController();
  #next: string | null = null;
  #writing: Promise<void> | null = null;

  /** @param delayMs how long a write waits, so that its syncs do not slow down the current votes */
  constructor(path: string, delayMs = 0) {
    this.#path = path;
    this.#delayMs = delayMs;
  }

  /**
   * Writes `text` after any write in progress. If several texts are queued, only the newest is
   * written.
   */
  keep(text: string): void {
    this.#next = text;
    this.#writing ??= this.#write();
  }

  /** Resolves when the pending writes have finished, failed or timed out. */
  async written(): Promise<void> {
    this.#hurry.abort();
    await waitAtMost(TIMEOUT_MS, this.#writing);
    this.#hurry = new AbortController();
  }

  async #write(): Promise<void> {
    while (this.#next !== null) {
      if (this.#delayMs > 0) await pause(this.#delayMs, this.#hurry.signal);
      const text = this.#next;
      this.#next = null;
      try {
        const bytes = new TextEncoder().encode(text);
        (await replaceFileInBackground(dirname(this.#path), basename(this.#path), bytes)).close();
      } catch {
        // A full disk is reported elsewhere, and the file's previous content is still mostly
        // useful.
      }
    }
    this.#writing = null;
  }
}
