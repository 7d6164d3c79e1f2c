/**
 * Keeps a run independent of its terminal. The run may stop the address through which the administrator
 * has logged in, and must still be able to undo itself.
 */
import { CommandError } from "../../base/exit.ts";
import { pause, sleep } from "../../os/process/timers.ts";

/** The run continues if the offer to undo it has no answer after this long. */
const ANSWER_TIMEOUT_MS = 60_000;
const RETRY_MS = 20;

/** Output that is kept in memory for as long as its reader accepts none. */
export class Output {
  #written: Promise<void> = Promise.resolve();

  readonly printLine = (line: string): void => this.write(Deno.stdout, `${line}\n`);
  readonly printError = (line: string): void => this.write(Deno.stderr, `${line}\n`);

  write(sink: Pick<typeof Deno.stdout, "write">, text: string): void {
    this.#written = this.#written.then(async () => {
      for (let rest = new TextEncoder().encode(text); rest.length > 0;) {
        try {
          rest = rest.subarray(await sink.write(rest));
        } catch (error) {
          // The reader is gone, which must not end the run.
          if (!(error instanceof Deno.errors.WouldBlock)) return;
          await sleep(RETRY_MS);
        }
      }
    });
  }

  /** Resolves when the readers have taken everything, or are gone. */
  flushed(): Promise<void> {
    return this.#written;
  }
}

/** Reads a line from the terminal. It is asynchronous, because the sessions end if their pings stop. */
export async function readAnswer(): Promise<string> {
  const line = new Uint8Array(256);
  const length = await Deno.stdin.read(line).catch(() => null);
  return new TextDecoder().decode(line.subarray(0, length ?? 0)).trim();
}

/** Receives the signals of the terminal for the rest of the process. */
export class Attendance {
  /** Whether the terminal has been closed. */
  isAlone = false;
  readonly #output: Output;
  readonly #canUndo: boolean;
  readonly #left = Promise.withResolvers<void>();
  readonly #closed = new AbortController();
  #interrupts = 0;
  #answered: Promise<unknown> = Promise.resolve();
  #wantsUndo = false;
  #hasLeft = false;

  constructor(output: Output, canUndo: boolean) {
    this.#output = output;
    this.#canUndo = canUndo;
    void this.#left.promise.then(() => this.#hasLeft = true);
    Deno.addSignalListener("SIGINT", () => this.#interrupt());
    Deno.addSignalListener("SIGHUP", () => {
      this.isAlone = true;
      this.#closed.abort();
    });
  }

  /** See `Ports.wantsUndo`. */
  readonly wantsUndo = async (awaitsAnswer: boolean): Promise<boolean> => {
    if (awaitsAnswer) await this.#answered;
    return this.#wantsUndo;
  };

  /** Returns the result of the steps, unless the administrator insists on leaving before. */
  during<T>(steps: Promise<T>): Promise<T> {
    const left = this.#left.promise.then(() => {
      throw new CommandError('the run was abandoned, and is not verified. Run "bascule status"');
    });
    return Promise.race([steps, left]);
  }

  /** Returns the result of a mere wait, or undefined after Ctrl-C or a hangup. */
  async whileAttended<T>(wait: () => Promise<T>): Promise<T | undefined> {
    this.#interrupts = 1;
    if (this.isAlone || this.#hasLeft) return undefined;
    this.#closed.signal.addEventListener("abort", () => this.#left.resolve());
    return await Promise.race([wait(), this.#left.promise.then(() => undefined)]);
  }

  #interrupt(): void {
    const { printError } = this.#output;
    if (this.#interrupts++ > 0) return this.#left.resolve();
    const leaving = "To abandon the run in its present state, press Ctrl-C again.";
    if (!this.#canUndo) printError(`\nThe run cannot be undone, so it continues. ${leaving}`);
    else if (Deno.stdin.isTerminal()) this.#answered = this.#offerUndo(leaving);
    else this.#wantsUndo = true;
  }

  async #offerUndo(leaving: string): Promise<void> {
    this.#output.write(Deno.stderr, `\n${leaving}\nUndo the run? Type yes, or no to continue: `);
    const answer = readAnswer().then((word) => {
      // Another Ctrl-C repeats a declined offer.
      if (word === "yes") this.#wantsUndo = true;
      else this.#interrupts = 0;
    });
    await Promise.race([answer, pause(ANSWER_TIMEOUT_MS, this.#closed.signal)]);
  }
}
