/**
 * Periodically checks that the state directory exists and is writable. The voter's log has
 * preallocated space, and open files survive the deletion of their directory. Without this check, a
 * problem would therefore go unnoticed until the agent next starts.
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
  readonly #node: string;
  readonly #directory: string;
  readonly #note: StateNote;
  readonly #timer: ReturnType<typeof setInterval>;
  #looking: Promise<void> | null = null;
  #closed = false;
  #problem: string | null = null;

  constructor(node: string, directory: string, note: StateNote, interval = INTERVAL) {
    this.#node = node;
    this.#directory = directory;
    this.#note = note;
    this.#timer = setInterval(() => this.#begin(), interval);
  }

  /** What is wrong, and the fix; null: nothing. */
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
      `The state directory ${this.#directory} on ${this.#node} is writable again`,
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
        return `The state in ${directory} on ${this.#node} was DELETED while the agent was running. ` +
          `While all other nodes are online, restart the agent on ${this.#node} so that they ` +
          "can admit it as a voter again";
      }
      await Deno.truncate(probe).catch(() => {});
      const why = error instanceof Error ? error.message : String(error);
      return isFull(error)
        ? `The disk of ${directory} on ${this.#node} IS FULL. Events are being lost, and the ` +
          "agent may be unable to restart. Free space on that disk"
        : `${directory} on ${this.#node} CANNOT BE WRITTEN (${why}). The agent may be unable ` +
          "to restart. Check and repair that disk";
    }
  }
}

function isFull(error: unknown): boolean {
  return error instanceof Error && "code" in error &&
    (error.code === "ENOSPC" || error.code === "EDQUOT");
}
