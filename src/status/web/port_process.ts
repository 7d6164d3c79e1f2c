/**
 * The agent's connection to one process of the status port. That process is not trusted, so neither
 * its output nor its failure to read can occupy the agent's time or memory.
 *
 * The process loads with ordinary scheduling. After a restart in place, it would otherwise compete
 * with the volumes, whose clients are waiting.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { killGroup } from "../../os/process/process.ts";
import { afterRunning } from "../../os/process/running_time.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import { Lines } from "../../resource/process/output/lines.ts";
import {
  type FromStatusPort,
  MAX_SNAPSHOT_AGE_MS,
  parseFromPort,
  type PortSettings,
  type Snapshot,
  type ToStatusPort,
} from "./messages.ts";

/** How long the process may take to exit before it is killed. */
const CLOSE_TIMEOUT_MS = 2000;
/** How long the output of a process that has exited is still read. */
const OUTPUT_TIMEOUT_MS = 200;
/** The most bytes that the process may write in a second. It needs a few hundred. */
const OUTPUT_PER_SECOND = 16 * 1024;
/** The longest line of its output, in characters. */
const LINE_LENGTH = 500;

/**
 * The milliseconds of silence after which a process is killed. It gets more time to load, because a
 * successor would load no faster on a busy machine.
 */
export const PATIENCE = { loading: 60_000, running: 10_000 };

/** What a process needs from its owner. */
export interface PortOwner {
  /** Builds a snapshot with the events after `cursor`. */
  snapshot(cursor: string | null): Snapshot;
  handle(message: Exclude<FromStatusPort, { type: "ask" | "alive" }>): void;
  /** The process has exited or has been killed, although nobody has closed it. */
  failed(reason: string): void;
}

/** One process of the status port. */
export class PortProcess {
  readonly #owner: PortOwner;
  readonly #patience: typeof PATIENCE;
  readonly #gone: Promise<void>;
  #input: WritableStreamDefaultWriter<Uint8Array> | null = null;
  /** Null before the start, and as soon as the number may belong to another process. */
  #pid: number | null = null;
  #isEnding = false;
  #output = { since: 0, bytes: 0 };
  /** Identifies the events that the process already has. */
  #cursor: string | null = null;
  #unsent: PortSettings | null = null;
  #isAsked = false;
  #isWriting = false;
  /** Runs while the previous snapshot is too recent for another one. */
  #rest: ReturnType<typeof setTimeout> | undefined;
  #endWait = () => {};

  constructor(child: Promise<Deno.ChildProcess>, owner: PortOwner, patience: typeof PATIENCE) {
    this.#owner = owner;
    this.#patience = patience;
    this.#awaitMessage(patience.loading);
    this.#gone = child.then((started) => this.#watch(started))
      .catch((error) => this.#fail(errorMessage(error)));
  }

  /** Sends settings, which replace any that have not been sent yet. */
  configure(settings: PortSettings): void {
    this.#unsent = settings;
    void this.#write();
  }

  /** Makes the process close the port and exit. */
  async close(): Promise<void> {
    this.#stopWriting();
    await waitAtMost(CLOSE_TIMEOUT_MS, this.#gone);
    this.kill();
    await waitAtMost(CLOSE_TIMEOUT_MS, this.#gone);
  }

  /** Kills the process without waiting for its end. */
  kill(): void {
    this.#stopWriting();
    try {
      if (this.#pid !== null) killGroup(this.#pid, "SIGKILL");
    } catch {
      // Without CAP_KILL, the end of its input must suffice.
    }
  }

  #stopWriting(): void {
    this.#isEnding = true;
    clearTimeout(this.#rest);
    this.#endWait();
    void this.#input?.close().catch(() => {});
    this.#input = null;
  }

  #fail(reason: string): void {
    const isExpected = this.#isEnding;
    this.kill();
    if (!isExpected) this.#owner.failed(reason);
  }

  async #watch(child: Deno.ChildProcess): Promise<void> {
    this.#pid = child.pid;
    this.#input = child.stdin.getWriter();
    if (this.#isEnding) this.kill();
    const readers = [child.stdout.getReader(), child.stderr.getReader()] as const;
    let error = "";
    const read = Promise.all([
      this.#read(readers[0], (line) => this.#handle(parseFromPort(line))),
      // The first line of an uncaught error is its message, and the others are its stack.
      this.#read(readers[1], (line) => error ||= `: ${line}`),
    ]);
    const { code, signal } = await child.status;
    this.#pid = null;
    await waitAtMost(OUTPUT_TIMEOUT_MS, read);
    await Promise.allSettled(readers.map((reader) => reader.cancel()));
    const end = signal === null ? `exited with code ${code}${error}` : `received ${signal}`;
    this.#fail(`its process ${end}`);
  }

  async #read(
    reader: ReadableStreamDefaultReader<Uint8Array>,
    onLine: (line: string) => void,
  ): Promise<void> {
    const lines = new Lines(LINE_LENGTH);
    try {
      for (let bytes; (bytes = (await reader.read()).value) !== undefined;) {
        if (!this.#admits(bytes.length)) return this.#fail("its process wrote too much output");
        for (const line of lines.add(bytes)) if (!this.#isEnding) onLine(line);
      }
    } catch {
      // The error would quote the message.
      this.#fail("its process sent an invalid message");
    }
  }

  #admits(bytes: number): boolean {
    const now = performance.now();
    if (now - this.#output.since >= 1000) this.#output = { since: now, bytes: 0 };
    return (this.#output.bytes += bytes) <= OUTPUT_PER_SECOND;
  }

  #awaitMessage(limit: number): void {
    this.#endWait();
    const reason = `its process has not responded for ${limit / 1000} s`;
    this.#endWait = afterRunning(limit, () => this.#fail(reason));
  }

  #handle(message: FromStatusPort): void {
    this.#awaitMessage(this.#patience.running);
    if (message.type === "alive") return;
    if (message.type !== "ask") return this.#owner.handle(message);
    this.#isAsked = true;
    void this.#write();
  }

  /** A message is built only after the pipe has taken the previous one, so there is no queue. */
  async #write(): Promise<void> {
    if (this.#isWriting) return;
    this.#isWriting = true;
    try {
      for (let message; this.#input !== null && (message = this.#nextMessage()) !== null;) {
        const bytes = new TextEncoder().encode(`${JSON.stringify(message)}\n`);
        // The exit of the process is reported with a better reason than a broken pipe.
        await this.#input.write(bytes).catch(() => this.#input = null);
      }
    } catch (error) {
      // An error while building a snapshot must not terminate the agent.
      this.#fail(errorMessage(error));
    }
    this.#isWriting = false;
  }

  #nextMessage(): ToStatusPort | null {
    const settings = this.#unsent;
    this.#unsent = null;
    if (settings !== null) return { type: "settings", settings };
    if (!this.#isAsked || this.#rest !== undefined) return null;
    this.#isAsked = false;
    this.#rest = setTimeout(() => {
      this.#rest = undefined;
      void this.#write();
    }, MAX_SNAPSHOT_AGE_MS);
    const snapshot = this.#owner.snapshot(this.#cursor);
    this.#cursor = snapshot.log.cursor;
    return { type: "snapshot", snapshot };
  }
}
