/**
 * The process of a guest, from power-on to the next power cut. Its standard input and output are
 * connected to the shell in the guest (`guest/commands.sh`).
 *
 * @module
 */
import type { Outcome } from "../e2e/network.ts";

/**
 * A command prefix that kills all of the guest's processes when the test process exits for any
 * reason.
 */
const KILL_WITH_PARENT = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--kill-child"];

/** A guest that is powered on, and may be paused. */
export class Machine {
  readonly #process: Deno.ChildProcess;
  readonly #commands: WritableStreamDefaultWriter<Uint8Array>;
  readonly #answering: Promise<void>;
  readonly #pending = new Map<string, PromiseWithResolvers<Outcome>>();
  /** Resolves when the guest's shell is ready. The terminal would corrupt any earlier input. */
  readonly #booted = Promise.withResolvers<void>();
  #isOff = false;
  #count = 0;
  #boots = 0;

  /** Powers the guest on. The standard error of `command` is written to the file `console`. */
  constructor(command: readonly string[], console: string) {
    this.#process = new Deno.Command("sh", {
      args: ["-c", 'exec "$@" 2>"$0"', console, ...KILL_WITH_PARENT, ...command],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    this.#commands = this.#process.stdin.getWriter();
    this.#answering = this.#readResults();
  }

  /** How often the guest has finished booting. A reboot does not end the process. */
  get boots(): number {
    return this.#boots;
  }

  /** Runs a bash script in the guest. */
  async run(script: string): Promise<Outcome> {
    await this.#booted.promise;
    if (this.#isOff) throw new Error("the power was cut");
    const id = `${++this.#count}`;
    const answer = Promise.withResolvers<Outcome>();
    this.#pending.set(id, answer);
    // The write fails after a power cut, which also rejects the pending result.
    this.#commands.write(new TextEncoder().encode(`${id}\0${script}\0`)).catch(() => {});
    return await answer.promise;
  }

  /** Sends a signal to the kernel of User-mode Linux, which is the only child of `unshare`. */
  signalKernel(signal: "SIGSTOP" | "SIGCONT"): void {
    const { pid } = this.#process;
    Deno.kill(parseInt(Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`)), signal);
  }

  /** Cuts the power. */
  async kill(): Promise<void> {
    if (!this.#isOff) this.#process.kill("SIGKILL");
    await this.off();
  }

  /** Resolves when the guest has powered off. */
  async off(): Promise<void> {
    await this.#answering;
    await this.#process.status;
    await this.#commands.abort().catch(() => {});
  }

  #handleBoot(): void {
    this.#boots++;
    for (const answer of this.#pending.values()) answer.reject(new Error("the guest was reset"));
    this.#pending.clear();
  }

  /**
   * Reads command results until the power is cut, and then rejects the commands that are still
   * pending.
   */
  async #readResults(): Promise<void> {
    let fields = [""];
    for await (const text of this.#process.stdout.pipeThrough(new TextDecoderStream())) {
      fields = [...fields.slice(0, -1), ...(fields.at(-1) + text).split("\0")];
      while (fields.length > 4) {
        const [id = "", code, stdout = "", stderr = ""] = fields.splice(0, 4);
        if (!this.#pending.has(id)) this.#handleBoot();
        this.#booted.resolve();
        this.#pending.get(id)?.resolve({ code: Number(code), stdout, stderr });
        this.#pending.delete(id);
      }
    }
    this.#isOff = true;
    this.#booted.resolve();
    for (const answer of this.#pending.values()) answer.reject(new Error("the power was cut"));
  }
}
