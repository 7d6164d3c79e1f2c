/** A small file in the state directory that is written in the background. */
import { basename, dirname } from "node:path";
import type { StatePath } from "../../base/state_entries.ts";
import { replaceFileInBackground } from "./durable_file.ts";
import { pause, waitAtMost } from "../process/timers.ts";

/**
 * Milliseconds to wait for a pending write, so that a hung disk cannot keep the agent from exiting.
 */
const TIMEOUT_MS = 10_000;
/** The milliseconds before a failed write is repeated. They double with each further failure. */
const RETRY = { first: 500, longest: 30_000 } as const;

/** Replaces a file atomically, without making the caller wait. A failed write is repeated. */
export class LazyFile {
  readonly #path: StatePath;
  readonly #delayMs: number;
  #hurry = new AbortController();
  #next: string | null = null;
  #writing: Promise<void> | null = null;
  #retry: ReturnType<typeof setTimeout> | undefined;
  #failures = 0;

  /** @param delayMs how long a write waits, so that its syncs do not slow down the current votes */
  constructor(path: StatePath, delayMs = 0) {
    this.#path = path;
    this.#delayMs = delayMs;
  }

  /**
   * Writes `text` after any write in progress. If several texts are queued, only the newest is
   * written.
   */
  keep(text: string): void {
    this.#next = text;
    this.#begin();
  }

  /**
   * Resolves when the pending writes have finished, failed or timed out. A write that has failed
   * before gets a last attempt.
   */
  async written(): Promise<void> {
    this.#hurry.abort();
    this.#begin();
    await waitAtMost(TIMEOUT_MS, this.#writing);
    clearTimeout(this.#retry);
    this.#hurry = new AbortController();
  }

  #begin(): void {
    clearTimeout(this.#retry);
    if (this.#next !== null) this.#writing ??= this.#write();
  }

  async #write(): Promise<void> {
    while (this.#next !== null) {
      if (this.#delayMs > 0) await pause(this.#delayMs, this.#hurry.signal);
      const text = this.#next;
      this.#next = null;
      try {
        const bytes = new TextEncoder().encode(text);
        (await replaceFileInBackground(dirname(this.#path), basename(this.#path), bytes)).close();
        this.#failures = 0;
      } catch {
        // A full disk is reported elsewhere.
        if (this.#next !== null) continue;
        this.#next = text;
        const delay = Math.min(RETRY.first * 2 ** this.#failures++, RETRY.longest);
        Deno.unrefTimer(this.#retry = setTimeout(() => this.#begin(), delay));
        break;
      }
    }
    this.#writing = null;
  }
}
