/** A small file in the state directory that is written in the background. */
import { dirname } from "node:path";
import { pause } from "../../resource/process/process_group.ts";

/** Milliseconds: a disk that hangs does not keep an agent from ending. */
const PATIENCE = 10_000;

/** Replaces it whole, behind the agent's back. */
export class LazyFile {
  readonly #path: string;
  #next: string | null = null;
  #writing: Promise<void> | null = null;

  constructor(path: string) {
    this.#path = path;
  }

  /** Writes a text when the last one is written; only the newest counts. */
  keep(text: string): void {
    this.#next = text;
    this.#writing ??= this.#write();
  }

  /** Resolves when all that was to be kept is in place, or cannot be. */
  async written(): Promise<void> {
    const over = new AbortController();
    await Promise.race([this.#writing, pause(PATIENCE, over.signal)]);
    over.abort();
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
        // A full disk is named where it matters; what was kept before still finds most.
      }
    }
    this.#writing = null;
  }
}
