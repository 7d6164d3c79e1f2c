/** The agent's end of one flusher process, which it replaces if that exits or hangs. */
import { errorMessage } from "../../base/errors.ts";
import { namesIn } from "../../os/best_effort.ts";
import { identityOf, isRunnable, killProcess } from "../../os/process/process.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { forEachLine } from "../process/output/lines.ts";
import { sharedJobs } from "../process/shared_jobs.ts";
import type { FlushOrder, FlushReport } from "./messages.ts";

/** A process that is not computing is replaced after this many milliseconds without an answer. */
const PATIENCE_MS = 10_000;
/** A start on an overloaded machine waits for much, and a replacement would only be slower. */
const START_PATIENCE_MS = 120_000;
/** It must also have missed this many lists, because a stalled agent has not read its answers. */
const LEAST_UNANSWERED = 8;
/** After a process that has never answered, the next one is started this much later. */
const RESTART_PAUSE_MS = 5_000;

/** What a flusher process reports to. */
export interface ProcessPorts {
  spawn(): Promise<Deno.ChildProcess>;
  reported(reports: readonly FlushReport[]): void;
  /** The reason continues a sentence about the process: "exited with code 1". */
  failed(reason: string): void;
}

interface Running {
  readonly child: Deno.ChildProcess;
  readonly input: WritableStreamDefaultWriter<Uint8Array>;
  unanswered: number;
  heardAt: number;
  patience: number;
}

/** The process is started for the first orders, and ends when there are none. */
export class FlusherProcess {
  readonly #ports: ProcessPorts;
  #orders: readonly FlushOrder[] = [];
  #running: Running | "starting" | null = null;
  #mayStartAt = 0;

  constructor(ports: ProcessPorts) {
    this.#ports = ports;
  }

  /** Sends the orders. It must be called at intervals, because it also supervises the process. */
  follow(orders: readonly FlushOrder[]): void {
    this.#orders = orders;
    const running = this.#running;
    if (running === "starting") return;
    if (running === null) {
      if (orders.length > 0 && runningMs() >= this.#mayStartAt) void this.#start();
    } else if (orders.length === 0) this.#dismiss(running, "SIGCONT");
    else if (this.#hangs(running)) {
      this.#ports.failed(`has not answered for ${running.patience / 1000} s`);
      this.#dismiss(running, "SIGKILL");
      void this.#start();
    } else {
      if (running.unanswered++ === 0) running.heardAt = runningMs();
      // A write fails only if the process has exited, which its status reports.
      running.input.write(new TextEncoder().encode(`${JSON.stringify(orders)}\n`)).catch(() => {});
    }
  }

  #hangs({ child, unanswered, heardAt, patience }: Running): boolean {
    if (unanswered < LEAST_UNANSWERED || runningMs() - heardAt < patience) return false;
    return !namesIn(`/proc/${child.pid}/task`).map(Number).some(isRunnable);
  }

  /** A working process exits at the end of its input. See `job.ts` for the reason. */
  #dismiss({ child, input }: Running, signal: "SIGCONT" | "SIGKILL"): void {
    this.#running = null;
    this.#mayStartAt = 0;
    const process = sharedJobs.has(child.pid) ? identityOf(child.pid) : undefined;
    if (process !== undefined) killProcess(process, signal);
    input.close().catch(() => {});
  }

  async #start(): Promise<void> {
    this.#running = "starting";
    this.#mayStartAt = runningMs() + RESTART_PAUSE_MS;
    const child = await this.#ports.spawn().catch(errorMessage);
    if (typeof child === "string") {
      this.#running = null;
      return this.#ports.failed(`cannot be started: ${child}`);
    }
    const input = child.stdin.getWriter();
    const running = { child, input, unanswered: 0, heardAt: 0, patience: START_PATIENCE_MS };
    this.#running = running;
    sharedJobs.add(child.pid);
    const ended = this.#listen(running);
    this.follow(this.#orders);
    const reason = await ended;
    if (this.#running !== running) return;
    this.#running = null;
    this.#ports.failed(reason);
    this.follow(this.#orders);
  }

  /** Passes on the reports, and resolves to the way in which the process has ended. */
  async #listen(running: Running): Promise<string> {
    const { child, input } = running;
    let error = "";
    const onReports = (line: string) => {
      if (this.#running !== running) return;
      running.unanswered--;
      running.patience = PATIENCE_MS;
      running.heardAt = runningMs();
      this.#mayStartAt = 0;
      this.#ports.reported(JSON.parse(line));
    };
    const output = Promise.allSettled([
      forEachLine(child.stdout, onReports, Infinity),
      // The first line of an uncaught error is its message, and the others are its stack.
      forEachLine(child.stderr, (line) => error ||= `: ${line}`),
    ]);
    const { code, signal } = await child.status;
    sharedJobs.delete(child.pid);
    await Promise.allSettled([output, input.close()]);
    return signal === null ? `exited with code ${code}${error}` : `was terminated by ${signal}`;
  }
}
