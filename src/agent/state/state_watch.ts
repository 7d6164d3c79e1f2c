/**
 * Periodically checks that the state directory exists and is writable. The voter's log has
 * preallocated space, and open files survive the deletion of their directory. Without this check, a
 * problem would therefore go unnoticed until the agent next starts.
 */

import { errorMessage, hasErrorCode } from "../../base/errors.ts";
import { PHRASE } from "../../base/phrases.ts";
import type { Rule } from "../../explanations/rules.ts";
/** Milliseconds between two checks. */
const INTERVAL = 3000;
/** The data of the test write, which is as large as one page of the event log. */
const PROBE = new Uint8Array(4096);

/** Logs the beginning or the end of a problem with the state directory. */
export type StateNote = (level: "error" | "info", rule: Rule, text: string) => void;

/** Watches the state directory of a running agent. */
export class StateWatch {
  readonly #node: string;
  readonly #directory: string;
  readonly #note: StateNote;
  readonly #timer: ReturnType<typeof setInterval>;
  #checking: Promise<void> | null = null;
  #closed = false;
  #problem: string | null = null;

  constructor(node: string, directory: string, note: StateNote, interval = INTERVAL) {
    this.#node = node;
    this.#directory = directory;
    this.#note = note;
    this.#timer = setInterval(() => this.#begin(), interval);
  }

  /** The current problem and its fix, or null if there is none. */
  get problem(): string | null {
    return this.#problem;
  }

  /** Stops checking, and resolves when the last check has finished. */
  async close(): Promise<void> {
    this.#closed = true;
    clearInterval(this.#timer);
    await this.#checking;
  }

  /** Starts a check unless one is in progress, so that checks do not pile up on a hung disk. */
  #begin(): void {
    this.#checking ??= this.#check().finally(() => this.#checking = null);
  }

  async #check(): Promise<void> {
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
      // Empty the file instead of removing it, because a vanishing file would make a backup of the
      // directory fail.
      await Deno.truncate(probe);
      return null;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) {
        return `The state in ${directory} on ${this.#node} ${PHRASE.stateDeleted} while the agent was running. ` +
          `${PHRASE.stateDeletedAdvice} other nodes are online, restart the agent on ${this.#node} so that they ` +
          "can admit it as a voter again";
      }
      await Deno.truncate(probe).catch(() => {});
      const why = errorMessage(error);
      return isFull(error)
        ? `The disk of ${directory} on ${this.#node} ${PHRASE.stateFull}. ${PHRASE.stateFullEffect} being lost, and the ` +
          "agent may be unable to restart. Free space on that disk"
        : `${directory} on ${this.#node} CANNOT BE WRITTEN (${why}). ${PHRASE.stateUnwritableEffect} be unable ` +
          "to restart. Check and repair that disk";
    }
  }
}

function isFull(error: unknown): boolean {
  return hasErrorCode(error, "ENOSPC", "EDQUOT");
}
