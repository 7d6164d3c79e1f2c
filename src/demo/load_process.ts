/**
 * Controls the client process on behalf of the demo.
 *
 * @module
 */
import { selfCommand } from "../os/process/self.ts";
import type { LoadReport } from "./load_client.ts";
import type { DemoNetwork } from "./network.ts";

type ReportOf<T extends LoadReport["type"]> = Extract<LoadReport, { type: T }>;

/** Controls the child process in which the demo's load client runs. */
export class LoadProcess {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #reports: LoadReport[] = [];
  readonly #ended: Promise<void>;
  #wake: () => void = () => {};
  #over = false;
  /** Writes acknowledged so far. */
  acknowledged = 0;

  private constructor(child: Deno.ChildProcess) {
    this.#child = child;
    this.#input = child.stdin.getWriter();
    this.#ended = this.#read();
  }

  /** Starts the client, which then waits for commands. */
  static start(network: DemoNetwork, records: number): LoadProcess {
    const role = ["demo", "--role", "client", "--records", `${records}`];
    for (const target of network.clientTargets) role.push("--target", target);
    const [program = "", ...args] = network.on("client", [...selfCommand(), ...role]);
    const child = new Deno.Command(program, {
      args,
      stdin: "piped",
      stdout: "piped",
      stderr: "inherit",
    }).spawn();
    return new LoadProcess(child);
  }

  /** Sends a command to the client. See `load_client.ts`. */
  send(order: "load" | "pause" | "mark" | "verify"): void {
    this.#input.write(new TextEncoder().encode(`${order}\n`)).catch(() => {
      // The client has exited, which `next` reports.
    });
  }

  /** Waits for the next report of this type, and discards any earlier reports. */
  async next<T extends LoadReport["type"]>(type: T, timeoutMs = 30_000): Promise<ReportOf<T>> {
    const deadline = performance.now() + timeoutMs;
    while (performance.now() < deadline) {
      for (let report = this.#reports.shift(); report; report = this.#reports.shift()) {
        if (report.type === type) return report as ReportOf<T>;
      }
      if (this.#over) throw new Error("the demo's client exited unexpectedly");
      const timer = setTimeout(() => this.#wake(), 100);
      await new Promise<void>((resolve) => this.#wake = resolve);
      clearTimeout(timer);
    }
    throw new Error(`the client did not report "${type}" within ${timeoutMs / 1000} s`);
  }

  /** Kills the client and waits for it to exit. */
  async end(): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // The client has already exited.
    }
    await this.#ended;
    await this.#input.abort().catch(() => {});
    await this.#child.status;
  }

  async #read(): Promise<void> {
    let rest = "";
    for await (const chunk of this.#child.stdout.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + chunk).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) {
        const report = JSON.parse(line) as LoadReport;
        if (report.type === "progress" || report.type === "paused") {
          this.acknowledged = report.acknowledged;
        }
        if (report.type !== "progress") this.#reports.push(report);
      }
      this.#wake();
    }
    this.#over = true;
    this.#wake();
  }
}
