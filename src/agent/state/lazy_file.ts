/** A small file in the state directory that is written in the background. */
import { dirname } from "node:path";
import { waitAtMost } from "../../os/process/timers.ts";

/**
 * Milliseconds to wait for a pending write, so that a hung disk cannot keep the agent from exiting.
 */
const PATIENCE = 10_000;

/** Replaces a file atomically, without making the caller wait. */
export class LazyFile {
  readonly #path: string;
  #next: string | null = null;
  #writing: Promise<void> | null = null;

  constructor(path: string) {
    this.#path = path;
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
    await waitAtMost(PATIENCE, this.#writing);
  }

  async #write(): Promise<void> {
    for (let text = this.#next; text !== null; text = this.#next) {
      this.#next = null;
      try {
        using file = await Deno.open(`${this.#path}.new`, {
          write: true,
          create: true,
          mode: 0o600,
        });
        await file.truncate();
        await file.write(new TextEncoder().encode(text));
        await file.syncData();
        await Deno.rename(`${this.#path}.new`, this.#path);
        using directory = await Deno.open(dirname(this.#path));
        await directory.sync();
      } catch {
        // A full disk is reported elsewhere, and the file's previous content is still mostly
        // useful.
      }
    }
    this.#writing = null;
  }
}
