/**
 * The process of a guest, from power-on to the next power cut. Its standard input and output are
 * connected to the shell in the guest (`guest/commands.sh`).
 *
 * @module
 */
import type { Outcome } from "../e2e/network.ts";

/** All its processes die with the first one, and that with this process, however that ends. */
const MORTAL = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--kill-child"];

/** A machine that runs, or stands still. */
export class Machine {
  readonly #process: Deno.ChildProcess;
  readonly #commands: WritableStreamDefaultWriter<Uint8Array>;
  readonly #answering: Promise<void>;
  readonly #asked = new Map<string, PromiseWithResolvers<Outcome>>();
  /** The shell has said that it listens: a terminal would spoil what comes earlier. */
  readonly #booted = Promise.withResolvers<void>();
  #isOff = false;
  #count = 0;
  #boots = 0;

  /** Switches it on. What `command` writes to standard error goes into the file `console`. */
  constructor(command: readonly string[], console: string) {
    this.#process = new Deno.Command("sh", {
      args: ["-c", 'exec "$@" 2>"$0"', console, ...MORTAL, ...command],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    this.#commands = this.#process.stdin.getWriter();
    this.#answering = this.#hearAnswers();
  }

  /** How often the guest has finished booting. A reboot does not end the process. */
  get boots(): number {
    return this.#boots;
  }

  /** Runs a script of bash in the guest. */
  async run(script: string): Promise<Outcome> {
    await this.#booted.promise;
    if (this.#isOff) throw new Error("the power was cut");
    const id = `${++this.#count}`;
    const answer = Promise.withResolvers<Outcome>();
    this.#asked.set(id, answer);
    // It fails with the power, and then so does the answer.
    this.#commands.write(new TextEncoder().encode(`${id}\0${script}\0`)).catch(() => {});
    return await answer.promise;
  }

  /** Cuts the power. */
  async kill(): Promise<void> {
    if (!this.#isOff) this.#process.kill("SIGKILL");
    await this.off();
  }

  /** Resolves when it is off. */
  async off(): Promise<void> {
    await this.#answering;
    await this.#process.status;
    await this.#commands.abort().catch(() => {});
  }

  /** Until the power is cut; what was not answered then fails. */
  async #hearAnswers(): Promise<void> {
    let fields = [""];
    for await (const text of this.#process.stdout.pipeThrough(new TextDecoderStream())) {
      fields = [...fields.slice(0, -1), ...(fields.at(-1) + text).split("\0")];
      while (fields.length > 4) {
        const [id = "", code, stdout = "", stderr = ""] = fields.splice(0, 4);
        if (!this.#asked.has(id)) this.#boots++;
        this.#booted.resolve();
        this.#asked.get(id)?.resolve({ code: Number(code), stdout, stderr });
        this.#asked.delete(id);
      }
    }
    this.#isOff = true;
    this.#booted.resolve();
    for (const answer of this.#asked.values()) answer.reject(new Error("the power was cut"));
  }
}
