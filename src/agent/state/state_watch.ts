/**
 * Looks now and then whether the state directory is there and takes what is written to it. The voter's log has
 * room of its own and open files stay when their directory is deleted: so the agent goes on, and nobody would
 * notice before its next start.
 */

import type { Rule } from "../../journal/rules.ts";
/** Milliseconds between two looks. */
const INTERVAL = 3000;
/** As much as a page of the journal. */
const PROBE = new Uint8Array(4096);

/** Told when something is wrong, and when it is over. */
export type StateNote = (level: "error" | "info", rule: Rule, text: string) => void;

/** Watches the state directory of a running agent. */
export class StateWatch {
  readonly #directory: string;
  readonly #note: StateNote;
  readonly #timer: ReturnType<typeof setInterval>;
  #looking: Promise<void> | null = null;
  #closed = false;
  #problem: string | null = null;

  constructor(directory: string, note: StateNote, interval = INTERVAL) {
    this.#directory = directory;
    this.#note = note;
    this.#timer = setInterval(() => this.#begin(), interval);
  }

  /** What is wrong, and the mend; null: nothing. */
  get problem(): string | null {
    return this.#problem;
  }

  /** Looks no more; resolves when the last look is over. */
  async close(): Promise<void> {
    this.#closed = true;
    clearInterval(this.#timer);
    await this.#looking;
  }

  /** A disk that hangs keeps one look waiting, not many. */
  #begin(): void {
    this.#looking ??= this.#look().finally(() => this.#looking = null);
  }

  async #look(): Promise<void> {
    const found = await this.#find();
    if (this.#closed || found === this.#problem) return;
    this.#problem = found;
    if (found !== null) return this.#note("error", "state-directory", found);
    this.#note(
      "info",
      "state-directory-good",
      `${this.#directory} takes what is written to it again`,
    );
  }

  async #find(): Promise<string | null> {
    const directory = this.#directory;
    const probe = `${directory}/probe`;
    try {
      await Deno.stat(`${directory}/voter.log`);
      await Deno.writeFile(probe, PROBE, { mode: 0o600 });
      // It stays, empty: a file that comes and goes makes a backup of the directory fail.
      await Deno.truncate(probe);
      return null;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) {
        return `the state in ${directory} was DELETED under the running agent: restart the agent while all ` +
          "others run, they admit its voter anew";
      }
      await Deno.truncate(probe).catch(() => {});
      const why = error instanceof Error ? error.message : String(error);
      return isFull(error)
        ? `the disk of ${directory} IS FULL: the journal loses what happens, and the agent may not start ` +
          "again; free space on it"
        : `${directory} CANNOT BE WRITTEN (${why}): the agent may not start again; mend its disk`;
    }
  }
}

function isFull(error: unknown): boolean {
  return error instanceof Error && "code" in error &&
    (error.code === "ENOSPC" || error.code === "EDQUOT");
}
