/**
 * The output of the demo: a timeline, a progress bar and, on request, the agents' event logs.
 *
 * @module
 */
import { request } from "../api/client.ts";
import { sleep } from "../os/process/timers.ts";
import { writeAllSync } from "../os/write_all.ts";

/** Rules of the event log that are too frequent to show even with `--verbose`. */
const DETAILS: ReadonlySet<string> = new Set(["link-bound", "link-up", "link-down", "peer-alive"]);

const encoder = new TextEncoder();

/** Prints lines with the time since the start, and one progress bar at a time. */
export class Timeline {
  readonly #start = Date.now();
  readonly #terminal = Deno.stdout.isTerminal();
  #bar = "";
  #quarters = -1;

  /** Milliseconds since the start. */
  now(): number {
    return Date.now() - this.#start;
  }

  /**
   * Returns the time of an event in milliseconds since the start. All agents share this machine's
   * clock.
   */
  at(entry: JournalEntry): number {
    return Date.parse(entry.time) - this.#start;
  }

  /** Prints a heading. */
  chapter(text: string): void {
    this.#print(`\n${this.#terminal ? `\x1b[1m${text}\x1b[0m` : text}`);
  }

  /** Prints an event with its time, which is given in milliseconds since the start. */
  event(text: string, at: number = this.now()): void {
    this.#print(`${(at / 1000).toFixed(3).padStart(8)} s  ${text}`);
  }

  /** Prints a node's event log as it grows, until the follower is stopped. */
  follow(node: string, runtime: string): JournalFollower {
    return new JournalFollower(runtime, (entry) => {
      if (!DETAILS.has(entry.rule)) this.event(`[${node}] ${entry.text}`, this.at(entry));
    });
  }

  /** Prints a line without a time. */
  line(text: string): void {
    this.#print(text);
  }

  /** Draws the bar again in place; without a terminal, prints one line per quarter. */
  progress(label: string, done: number, total: number): void {
    const share = total === 0 ? 1 : done / total;
    const width = 32;
    const filled = Math.round(share * width);
    const bar = `${"█".repeat(filled)}${"░".repeat(width - filled)}`;
    const text = `           ${label} ${bar} ${(share * 100).toFixed(0).padStart(3)} %`;
    if (this.#terminal) {
      write(`\r${text}`);
      this.#bar = text;
    } else if (Math.floor(share * 4) !== this.#quarters) {
      this.#quarters = Math.floor(share * 4);
      write(`${text}\n`);
    }
  }

  #print(text: string): void {
    if (this.#terminal && this.#bar !== "") write("\n");
    this.#bar = "";
    write(`${text}\n`);
  }
}

function write(text: string): void {
  const bytes = encoder.encode(text);
  writeAllSync(Deno.stdout, bytes);
}

/** The fields of an event log entry that the demo uses. */
export interface JournalEntry {
  readonly id: number;
  /** The wall-clock time in ISO 8601 format. */
  readonly time: string;
  readonly rule: string;
  readonly text: string;
}

/** One page of an agent's event log, starting after the entry with the id `after`. */
export async function entriesAfter(runtime: string, after: number): Promise<JournalEntry[]> {
  const answer = await request(runtime, "GET", `/v1/events?after=${after}`);
  return (answer as { events: JournalEntry[] }).events;
}

/** Follows an agent's event log through its API. */
export class JournalFollower {
  readonly #runtime: string;
  readonly #seen: (entry: JournalEntry) => void;
  #after = 0;
  #stopped = false;
  readonly #done: Promise<void>;

  /** @param seen called for every entry in order, starting with the first */
  constructor(runtime: string, seen: (entry: JournalEntry) => void) {
    this.#runtime = runtime;
    this.#seen = seen;
    this.#done = this.#follow();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#done;
  }

  async #follow(): Promise<void> {
    while (!this.#stopped) {
      try {
        for (const entry of await entriesAfter(this.#runtime, this.#after)) {
          this.#after = Math.max(this.#after, entry.id);
          this.#seen(entry);
        }
      } catch {
        // The agent has not started yet or has been killed. Both are expected in the demo.
      }
      await sleep(25);
    }
  }
}
