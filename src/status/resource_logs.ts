/**
 * Stores the output and the events of each resource in two size-limited files in the state
 * directory. A resource that prints a lot therefore cannot displace the event log or the logs of
 * other resources. Writing never blocks the agent.
 */
import { Buffer } from "node:buffer";
import { dirname } from "node:path";
import { statePath } from "../base/state_entries.ts";
import { errorMessage } from "../base/errors.ts";
import { pause, waitAtMost } from "../os/process/timers.ts";
import type { LogEvent } from "../protocol/messages.ts";
import { fileNameOf } from "../resource/process/output/file_name.ts";
import { leaveOutlets } from "../resource/process/output/outlet.ts";

/** The size at which a log file is rotated. */
const MAX_BYTES = 4 * 1024 * 1024;
/**
 * Lines are batched for this long. A batch is limited to a quarter of a file, because votes are
 * stored on the same disk.
 */
const BATCH_DELAY_MS = 200;
/** How long `flush` waits for the disk. */
const FLUSH_TIMEOUT_MS = 500;
/**
 * The rate limit for copying a resource's output to the agent's log (`within` is in milliseconds).
 * journald drops all messages of a unit that floods it.
 */
const ECHO_LIMIT = { lines: 100, within: 60_000 } as const;

/**
 * Returns the paths of a resource's current and previous log files. Each line has the UTC time in
 * ISO 8601 format, a space, and the text.
 */
export function logFilesOf(
  state: string,
  group: string,
  id: string,
): { now: string; before: string } {
  const now = `${statePath(state, "logs")}/${group}/${fileNameOf(id)}.log`;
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
  readonly #tell: (level: LogEvent["level"], text: string) => void;
  readonly #maxBytes: number;
  readonly #logs = new Map<string, Log>();
  readonly #due = new Set<Log>();
  #hurry = new AbortController();
  #writing: Promise<void> | null = null;

  /** @param tell writes a line to the agent's log */
  constructor(
    state: string,
    tell: (level: LogEvent["level"], text: string) => void,
    maxBytes = MAX_BYTES,
  ) {
    this.#state = state;
    this.#tell = tell;
    this.#maxBytes = maxBytes;
  }

  /**
   * Stores an event if it concerns a resource. Returns whether it should also go to the agent's own
   * logs.
   */
  handle({ level, rule, group, text, known: { resource: id } }: LogEvent): boolean {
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
    if (now - log.shownSince > ECHO_LIMIT.within) [log.shown, log.shownSince] = [0, now];
    if (++log.shown === ECHO_LIMIT.lines + 1) {
      this.#tell(
        "info",
        `${group}: ${id} prints too much for the agent's log. To see its output, run ` +
          `"bascule logs ${group}"`,
      );
    }
    return log.shown <= ECHO_LIMIT.lines;
  }

  /**
   * Writes the remaining lines before the agent exits. Resolves when they are written or the
   * timeout expires.
   */
  async flush(timeoutMs = FLUSH_TIMEOUT_MS): Promise<void> {
    // Stop reading the output of resources, because anything read after the last write would be
    // lost.
    leaveOutlets();
    this.#hurry.abort();
    await waitAtMost(timeoutMs, this.#writing);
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

  /**
   * Writes the logs sequentially, so that a hung disk blocks one thread instead of one per
   * resource.
   */
  async #writeAll(): Promise<void> {
    while (this.#due.size > 0) {
      await pause(BATCH_DELAY_MS, this.#hurry.signal);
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
    // A failed write may have left an incomplete line, so begin with a newline.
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
      const why = errorMessage(error);
      if (!failed) {
        this.#tell("error", `cannot write ${now}: ${why}. Check the disk and its free space`);
      }
    }
  }
}

function lineOf(text: string): string {
  return `${new Date().toISOString()} ${text.replaceAll("\n", " ")}\n`;
}
