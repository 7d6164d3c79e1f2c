/**
 * Keeps a command independent of its terminal. The command may move the address through which the
 * administrator has logged in, and must still be able to take its change back.
 */
import { CommandError } from "../../base/exit.ts";
import { whenAborted } from "./timers.ts";

/** Receives the signals that would end the process, until it is disposed of. */
export class Attendance implements Disposable {
  /** Whether any of the signals has arrived. The command should then begin no further change. */
  isInterrupted = false;
  readonly #gone = new AbortController();
  readonly #abandoned = new AbortController();
  readonly #onCtrlC: () => void;
  #hasSeenCtrlC = false;
  readonly #listeners = [
    ["SIGINT", () => this.#receiveCtrlC()],
    ["SIGHUP", () => this.#receiveDeparture()],
    ["SIGTERM", () => this.#receiveDeparture()],
  ] as const;

  /** @param onCtrlC is called at the first Ctrl-C. The second one abandons the command. */
  constructor(onCtrlC: () => void) {
    this.#onCtrlC = onCtrlC;
    for (const [signal, listener] of this.#listeners) Deno.addSignalListener(signal, listener);
  }

  /** Is aborted by a hangup or by SIGTERM, after which nobody can answer a question. */
  get gone(): AbortSignal {
    return this.#gone.signal;
  }

  /** Makes the next Ctrl-C count as the first one. */
  forgetCtrlC(): void {
    this.#hasSeenCtrlC = false;
  }

  /** Returns the result of the work, or throws an error with the text `abandoned` at a second Ctrl-C. */
  during<T>(work: Promise<T>, abandoned: string): Promise<T> {
    const left = whenAborted(this.#abandoned.signal).then(() => {
      throw new CommandError(abandoned);
    });
    return Promise.race([work, left]);
  }

  /** Returns the result of a mere wait, or undefined after any of the signals. */
  async whileAttended<T>(wait: () => Promise<T>): Promise<T | undefined> {
    this.#hasSeenCtrlC = true;
    const left = AbortSignal.any([this.#gone.signal, this.#abandoned.signal]);
    if (left.aborted) return undefined;
    return await Promise.race([wait(), whenAborted(left).then(() => undefined)]);
  }

  [Symbol.dispose](): void {
    for (const [signal, listener] of this.#listeners) Deno.removeSignalListener(signal, listener);
  }

  #receiveCtrlC(): void {
    this.isInterrupted = true;
    if (this.#hasSeenCtrlC) return this.#abandoned.abort();
    this.#hasSeenCtrlC = true;
    this.#onCtrlC();
  }

  #receiveDeparture(): void {
    this.isInterrupted = true;
    this.#gone.abort();
  }
}

/** The answer to a first Ctrl-C. `condition` states when the command will end. */
export function interruptedText(condition: string): string {
  return `\nInterrupted. The command ends ${condition}. To exit immediately, press Ctrl-C again.`;
}
