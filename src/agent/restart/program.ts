/**
 * The executable and arguments with which this process was started. An upgrade may since have
 * replaced the file at that path.
 */
import { resolve } from "node:path";
import type { ProtocolRange } from "../../protocol/messages.ts";
import { SIGNAL } from "../../config/values/signals.ts";
import { replaceProcess } from "../../os/process/exec.ts";
import { runCommand } from "../../resource/process/child.ts";
import { within } from "../../resource/process/process_group.ts";
import { findProgram } from "../../resource/process/program.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** In the environment: the run before was told to stop while it restarted. */
const STOPS = "BASCULE_STOPS";
/** They would end the new program before it listens for them. */
const DEFERRED = [SIGNAL.SIGHUP, SIGNAL.SIGINT, SIGNAL.SIGTERM];
const FIT = /^fit: cluster protocol (\d+) to (\d+)$/;

/** What `run --dry-run` says of a program that would start. */
export function fitLine({ least, newest }: ProtocolRange): string {
  return `fit: cluster protocol ${least} to ${newest}`;
}

/** To be made at the start, while the path still leads to what runs. */
export class Program {
  readonly path: string;
  /** A SIGTERM is owed from the run before. */
  readonly stops: boolean = Deno.env.has(STOPS);
  readonly #words = wordsOf("cmdline");

  constructor() {
    Deno.env.delete(STOPS);
    this.path = typedPath(this.#words[0] ?? "") ?? Deno.execPath();
  }

  /** Lets it read configuration and keys. Rejects with why it would not start within so many milliseconds. */
  async rehearse(limit: number): Promise<ProtocolRange> {
    const lines: string[] = [];
    const command = [this.path, ...this.#words.slice(1), "--dry-run"];
    const began = runningMs();
    const ended = await within(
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

  /** Becomes it, with the environment of the start, which tells it of systemd. Throws an OsError. */
  become(stops: boolean): never {
    const variables = wordsOf("environ").filter((word) => word.includes("="))
      .map((word) => word.split(/=(.*)/s, 2)).filter(([name]) => name !== STOPS);
    if (stops) variables.push([STOPS, "1"]);
    replaceProcess(this.path, this.#words, Object.fromEntries(variables), DEFERRED);
  }
}

function wordsOf(file: string): string[] {
  return Deno.readTextFileSync(`/proc/self/${file}`).split("\0").slice(0, -1);
}

/** Links are not followed: an upgrade may let one lead elsewhere. Null: the name is not that of this program. */
function typedPath(name: string): string | null {
  try {
    const path = resolve(findProgram(name, Deno.env.get("PATH") ?? ""));
    return Deno.realPathSync(path) === Deno.execPath() ? path : null;
  } catch {
    return null;
  }
}
