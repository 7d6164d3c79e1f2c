/**
 * Periodically checks that the state directory exists and is writable. The voter's log has
 * preallocated space, and open files survive the deletion of their directory. Without this check, a
 * problem would therefore go unnoticed until the agent next starts.
 */

import { statePath } from "../../base/state_entries.ts";
import type { StatusDocument } from "../../status/types.ts";
import type { Fault } from "../../base/causes.ts";
import { errorMessage, hasErrorCode } from "../../base/errors.ts";
import type { Rule } from "../../explanations/rules.ts";
/** Milliseconds between two checks. */
const INTERVAL = 3000;
/** The data of the test write, which is as large as one page of the event log. */
const PROBE = new Uint8Array(4096);

/** Logs the beginning or the end of a problem with the state directory. */
export type StateNote = (level: "error" | "info", rule: Rule, text: string) => void;

type Found = Fault & { readonly advice: string };

/** Watches the state directory of a running agent. */
export class StateWatch {
  readonly #node: string;
  readonly #directory: string;
  readonly #note: StateNote;
  readonly #timer: ReturnType<typeof setInterval>;
  #checking: Promise<void> | null = null;
  #closed = false;
  #found: Found | null = null;

  constructor(node: string, directory: string, note: StateNote, interval = INTERVAL) {
    this.#node = node;
    this.#directory = directory;
    this.#note = note;
    this.#timer = setInterval(() => this.#begin(), interval);
  }

  /** The current problem and its fix, or null if there is none. */
  get problem(): string | null {
    return this.#found && `${this.#found.text}. ${this.#found.advice}`;
  }

  /** The keys of the status document. */
  get status(): Pick<StatusDocument, "stateDirectory" | "stateFault"> {
    if (this.#found === null) return {};
    const { cause, text } = this.#found;
    return { stateDirectory: this.problem!, stateFault: { cause, text } };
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
    if (this.#closed || found?.text === this.#found?.text) return;
    this.#found = found;
    if (found !== null) return this.#note("error", "state-directory", this.problem!);
    this.#note(
      "info",
      "state-directory-good",
      `The state directory ${this.#directory} on ${this.#node} is writable again`,
    );
  }

  async #find(): Promise<Found | null> {
    const directory = this.#directory;
    const probe = statePath(directory, "probe");
    try {
      await Deno.stat(statePath(directory, "voter.log"));
      await Deno.writeFile(probe, PROBE, { mode: 0o600 });
      // Empty the file instead of removing it, because a vanishing file would make a backup of the
      // directory fail.
      await Deno.truncate(probe);
      return null;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) {
        return {
          cause: "state-deleted",
          text:
            `The state in ${directory} on ${this.#node} was DELETED while the agent was running`,
          advice: `While all other nodes are online, restart the agent on ${this.#node} so that ` +
            "they can admit it as a voter again",
        };
      }
      await Deno.truncate(probe).catch(() => {});
      if (isFull(error)) {
        return {
          cause: "state-full",
          text: `The disk of ${directory} on ${this.#node} IS FULL`,
          advice: "Events are being lost, and the agent may be unable to restart. Free space on " +
            "that disk",
        };
      }
      return {
        cause: "state-unwritable",
        text: `${directory} on ${this.#node} CANNOT BE WRITTEN (${errorMessage(error)})`,
        advice: "The agent may be unable to restart. Check and repair that disk",
      };
    }
  }
}

function isFull(error: unknown): boolean {
  return hasErrorCode(error, "ENOSPC", "EDQUOT");
}
