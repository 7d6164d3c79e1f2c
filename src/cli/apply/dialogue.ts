/** The output and the questions of `bascule apply`, which never block its sessions with the nodes. */
import { Attendance } from "../../os/process/attendance.ts";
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

/** Answers Ctrl-C with the offer to undo the run. A hangup or SIGTERM lets the run continue. */
export class UndoOffer {
  /** It lasts for the rest of the process. */
  readonly attendance: Attendance = new Attendance(() => this.#interrupt());
  readonly #output: Output;
  readonly #canUndo: boolean;
  #answered: Promise<unknown> = Promise.resolve();
  #wantsUndo = false;

  constructor(output: Output, canUndo: boolean) {
    this.#output = output;
    this.#canUndo = canUndo;
  }

  /** See `Ports.wantsUndo`. */
  readonly wantsUndo = async (awaitsAnswer: boolean): Promise<boolean> => {
    if (awaitsAnswer) await this.#answered;
    return this.#wantsUndo;
  };

  #interrupt(): void {
    const { printError } = this.#output;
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
      else this.attendance.forgetCtrlC();
    });
    await Promise.race([answer, pause(ANSWER_TIMEOUT_MS, this.attendance.gone)]);
  }
}
