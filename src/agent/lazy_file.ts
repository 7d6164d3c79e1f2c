/** A small file of the state directory for which nobody waits. */

/** Replaces it whole, behind the agent's back. */
export class LazyFile {
  readonly #path: string;
  #next: string | null = null;
  #writing = false;

  constructor(path: string) {
    this.#path = path;
  }

  /** Writes a text when the last one is written; only the newest counts. */
  keep(text: string): void {
    this.#next = text;
    if (!this.#writing) void this.#write();
  }

  async #write(): Promise<void> {
    this.#writing = true;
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
      } catch {
        // A full disk is named where it matters; what was kept before still finds most.
      }
    }
    this.#writing = false;
  }
}
