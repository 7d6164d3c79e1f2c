/**
 * Stores the output and the events of each resource in two size-limited files in the state
 * directory. A resource that prints a lot therefore cannot displace the event log or the logs of
 * other resources. Writing never blocks the agent.
 */
import { Buffer } from "node:buffer";
import { dirname } from "node:path";
import type { Note } from "../protocol/messages.ts";
import { fileNameOf } from "../resource/process/output/file_name.ts";
import { leaveOutlets } from "../resource/process/output/outlet.ts";
import { pause } from "../resource/process/process_group.ts";

/** Size of a file, in bytes. */
const MAX_BYTES = 4 * 1024 * 1024;
/** Lines are gathered for so many milliseconds. A quarter of a file may wait: votes need that disk, too. */
const GATHER = 200;
/** How long the last lines are waited for, in milliseconds. */
const LAST_WAIT = 500;
/** So many lines in so many milliseconds are in the agent's log, too: journald drops all of a unit that floods it. */
const SHOWN = { lines: 100, within: 60_000 } as const;

/** The files of a resource. A line is the time in UTC by ISO 8601, a space and the text. */
export function logFilesOf(
  state: string,
  group: string,
  id: string,
): { now: string; before: string } {
  const now = `${state}/logs/${group}/${fileNameOf(id)}.log`;
  return { now, before: `${now}.1` };
}

interface Log {
  readonly files: ReturnType<typeof logFilesOf>;
  waiting: string[];
  bytes: number;
  lost: number;
  failed: boolean;
  shown: number;
  shownSince: number;
}

/** The logs of all resources of one agent. */
export class ResourceLogs {
  readonly #state: string;
  readonly #tell: (level: Note["level"], text: string) => void;
  readonly #maxBytes: number;
  readonly #logs = new Map<string, Log>();
  readonly #due = new Set<Log>();
  #hurry = new AbortController();
  #writing: Promise<void> | null = null;

  /** @param tell takes a line for the agent's log */
  constructor(
    state: string,
    tell: (level: Note["level"], text: string) => void,
    maxBytes = MAX_BYTES,
  ) {
    this.#state = state;
    this.#tell = tell;
    this.#maxBytes = maxBytes;
  }

  /** Keeps a note if it names its `resource`. Gives whether it is to go elsewhere, too. */
  handle({ level, rule, group, text, known: { resource: id } }: Note): boolean {
    if (level === "debug" || group === undefined || typeof id !== "string") return true;
    const log = this.#logOf(group, id);
    const line = lineOf(text.startsWith(`${id}: `) ? text.slice(id.length + 2) : text);
    log.bytes += Buffer.byteLength(line);
    if (log.bytes > this.#maxBytes / 4) log.lost++;
    else log.waiting.push(line);
    this.#due.add(log);
    this.#writing ??= this.#writeAll();
    if (rule !== "output") return true;
    const now = performance.now();
    if (now - log.shownSince > SHOWN.within) [log.shown, log.shownSince] = [0, now];
    if (++log.shown === SHOWN.lines + 1) {
      this.#tell(
        "info",
        `${group}: ${id} prints too much for the agent's log. To see its output, run ` +
          `"bascule logs ${group}"`,
      );
    }
    return log.shown <= SHOWN.lines;
  }

  /** For the end of a run. Resolves when all is written, or the disk has had so many milliseconds for it. */
  async flush(patience = LAST_WAIT): Promise<void> {
    // What was read after the last write would be lost.
    leaveOutlets();
    const over = new AbortController();
    this.#hurry.abort();
    await Promise.race([this.#writing, pause(patience, over.signal)]);
    over.abort();
    this.#hurry = new AbortController();
  }

  #logOf(group: string, id: string): Log {
    const key = `${group} ${id}`;
    const log = this.#logs.get(key) ?? {
      files: logFilesOf(this.#state, group, id),
      waiting: [],
      bytes: 0,
      lost: 0,
      failed: false,
      shown: 0,
      shownSince: -Infinity,
    };
    this.#logs.set(key, log);
    return log;
  }

  /** One after the other: a disk that hangs holds one thread, not one for each resource. */
  async #writeAll(): Promise<void> {
    while (this.#due.size > 0) {
      await pause(GATHER, this.#hurry.signal);
      for (const log of [...this.#due]) await this.#write(log);
    }
    this.#writing = null;
  }

  async #write(log: Log): Promise<void> {
    const { files: { now, before }, waiting, lost, failed } = log;
    this.#due.delete(log);
    [log.waiting, log.bytes, log.lost] = [[], 0, 0];
    const gap = lost === 0 ? "" : lineOf(
      `(${lost} lines were dropped because they arrived too fast or could not be written)`,
    );
    // After a failed write a torn line may be left.
    const bytes = new TextEncoder().encode((failed ? "\n" : "") + waiting.join("") + gap);
    try {
      const info = await Deno.stat(now).catch(() => null);
      if (info === null) await Deno.mkdir(dirname(now), { recursive: true, mode: 0o700 });
      else if (info.size + bytes.length > this.#maxBytes) await Deno.rename(now, before);
      await Deno.writeFile(now, bytes, { append: true, mode: 0o600 });
      log.failed = false;
    } catch (error) {
      log.failed = true;
      log.lost += lost + waiting.length;
      const why = (error as Error).message;
      if (!failed) {
        this.#tell("error", `cannot write ${now}: ${why}. Check the disk and its free space`);
      }
    }
  }
}

function lineOf(text: string): string {
  return `${new Date().toISOString()} ${text.replaceAll("\n", " ")}\n`;
}
