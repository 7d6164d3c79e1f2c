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
import { isLoadingInRealTime, LOAD_IN_REAL_TIME } from "../../os/process/scheduling.ts";
import { runningMs } from "../../os/process/running_time.ts";

/**
 * This environment variable is set if the previous agent process was told to stop during its
 * restart.
 */
const STOPS = "BASCULE_STOPS";
/** These variables apply to one start, and are not passed on. */
const OWN_VARIABLES = [STOPS, LOAD_IN_REAL_TIME];
/**
 * These signals are blocked across the exec, because they would kill the new program before it
 * installs its handlers.
 */
const DEFERRED = [SIGNAL.SIGHUP, SIGNAL.SIGINT, SIGNAL.SIGTERM];
const FIT = /^fit: cluster protocol (\d+) to (\d+)$/;
/** A separate line, because an agent accepts no addition to the first one. */
const HURRIED = "loaded in real time";

/** The lines that `run --dry-run` prints if the program could start. */
export function dryRunSuccessLines({ least, newest }: ProtocolRange): string[] {
  return [`fit: cluster protocol ${least} to ${newest}`, ...isLoadingInRealTime() ? [HURRIED] : []];
}

/** The result of a successful dry run. */
export interface DryRun {
  readonly protocols: ProtocolRange;
  /** Whether the program has loaded in real time. */
  readonly isHurried: boolean;
}

/**
 * The agent's executable. Create this at startup, while the path still refers to the running
 * program.
 */
export class Program {
  readonly path: string;
  /** Whether the previous agent process received a stop signal that this process must act on. */
  readonly stopRequested: boolean = Deno.env.has(STOPS);
  /** Whether {@linkcode exec} loads the program in real time. Its dry run must have done so. */
  isHurried = false;
  readonly #words = wordsOf("cmdline");

  constructor() {
    for (const name of OWN_VARIABLES) Deno.env.delete(name);
    this.path = invokedPath(this.#words[0] ?? "") ?? Deno.execPath();
  }

  /**
   * Runs the executable with `--dry-run`, which reads the configuration and the keys. Rejects if that
   * fails or takes more than `limit` milliseconds. With `hurries`, it is asked to load in real time.
   */
  async dryRun(limit: number, hurries: boolean): Promise<DryRun> {
    const environment: Record<string, string> = hurries ? { [LOAD_IN_REAL_TIME]: "1" } : {};
    const lines: string[] = [];
    const command = [this.path, ...this.#words.slice(1), "--dry-run"];
    const began = runningMs();
    const ended = await withTimeout(
      limit,
      (signal) => runCommand({ command, environment, onLine: (line) => lines.push(line) }, signal),
    ).catch((error) => ({ code: null, text: `cannot be run: ${error.message}` }));
    const fit = lines.map((line) => FIT.exec(line)).find((match) => match !== null);
    if (fit && ended.code === 0) {
      const protocols = { least: Number(fit[1]), newest: Number(fit[2]) };
      return { protocols, isHurried: hurries && lines.includes(HURRIED) };
    }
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
      .map((word) => word.split(/=(.*)/s, 2)).filter(([name]) => !OWN_VARIABLES.includes(name!));
    if (stops) variables.push([STOPS, "1"]);
    if (this.isHurried) variables.push([LOAD_IN_REAL_TIME, "1"]);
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
