/**
 * The executable and arguments with which this process was started. An upgrade may since have
 * replaced the file at that path.
 */
import { resolve } from "node:path";
import { withTimeout } from "../../os/process/timers.ts";
import type { ProtocolRange } from "../../protocol/messages.ts";
import { SIGNAL } from "../../config/values/signals.ts";
import { replaceProcess } from "../../os/process/exec.ts";
import { runCommand } from "../../resource/process/child.ts";
import { findProgram } from "../../resource/process/program.ts";
import { runningMs } from "../../os/process/running_time.ts";

/**
 * This environment variable is set if the previous agent process was told to stop during its
 * restart.
 */
const STOPS = "BASCULE_STOPS";
/**
 * These signals are blocked across the exec, because they would kill the new program before it
 * installs its handlers.
 */
const DEFERRED = [SIGNAL.SIGHUP, SIGNAL.SIGINT, SIGNAL.SIGTERM];
const FIT = /^fit: cluster protocol (\d+) to (\d+)$/;

/** The line that `run --dry-run` prints if the program could start. */
export function dryRunSuccessLine({ least, newest }: ProtocolRange): string {
  return `fit: cluster protocol ${least} to ${newest}`;
}

/**
 * The agent's executable. Create this at startup, while the path still refers to the running
 * program.
 */
export class Program {
  readonly path: string;
  /** Whether the previous agent process received a stop signal that this process must act on. */
  readonly stopRequested: boolean = Deno.env.has(STOPS);
  readonly #words = wordsOf("cmdline");

  constructor() {
    Deno.env.delete(STOPS);
    this.path = invokedPath(this.#words[0] ?? "") ?? Deno.execPath();
  }

  /**
   * Runs the executable with `--dry-run`, which reads the configuration and the keys, and returns
   * its protocol versions. Rejects if that fails or takes more than `limit` milliseconds.
   */
  async dryRun(limit: number): Promise<ProtocolRange> {
    const lines: string[] = [];
    const command = [this.path, ...this.#words.slice(1), "--dry-run"];
    const began = runningMs();
    const ended = await withTimeout(
      limit,
      (signal) =>
        runCommand({ command, environment: {}, onLine: (line) => lines.push(line) }, signal),
    ).catch((error) => ({ code: null, text: `cannot be run: ${error.message}` }));
    const fit = lines.map((line) => FIT.exec(line)).find((match) => match !== null);
    if (fit && ended.code === 0) return { least: Number(fit[1]), newest: Number(fit[2]) };
    const why = runningMs() - began >= limit
      ? `did not start within ${limit / 1000} s`
      : [ended.text, lines.findLast((line) => line.trim() !== "") ?? "no output"].join(": ");
    throw new Error(`${this.path} ${why}`);
  }

  /**
   * Replaces this process with the executable. It receives the original environment, which includes
   * systemd's variables. Throws an OsError on failure.
   */
  exec(stops: boolean): never {
    const variables = wordsOf("environ").filter((word) => word.includes("="))
      .map((word) => word.split(/=(.*)/s, 2)).filter(([name]) => name !== STOPS);
    if (stops) variables.push([STOPS, "1"]);
    replaceProcess(this.path, this.#words, Object.fromEntries(variables), DEFERRED);
  }
}

function wordsOf(file: string): string[] {
  return Deno.readTextFileSync(`/proc/self/${file}`).split("\0").slice(0, -1);
}

/**
 * Returns the absolute path by which this program was invoked, or null if `name` refers to a
 * different file. Symbolic links are not resolved, because an upgrade may redirect them.
 */
function invokedPath(name: string): string | null {
  try {
    const path = resolve(findProgram(name, Deno.env.get("PATH") ?? ""));
    return Deno.realPathSync(path) === Deno.execPath() ? path : null;
  } catch {
    return null;
  }
}
