/**
 * The event log. Each event of the agent is stored as one line of JSON. The log survives restarts
 * and has a size limit. A line that a crash left incomplete is dropped, and a disk that fails or
 * hangs does not stop the agent.
 */
import type { LogEvent } from "../protocol/messages.ts";
import { FILE, type JournalEntry, OLD_FILE, parseJournal, readEntries } from "./journal_entries.ts";
import { JournalFile } from "./journal_file.ts";
import { PageReader } from "./journal_pages.ts";

export interface JournalOptions {
  /** The name of the local node. */
  readonly node: string;
  /** The size in bytes at which the file is rotated, by default 4 MiB. Two files are kept. */
  readonly maxBytes?: number;
  /** Called once when writes start to fail. */
  readonly onFailure?: (text: string) => void;
  /** The module of the Worker that reads old pages. The default is the main module. */
  readonly moduleUrl?: string;
  /** Removes secrets that an older version logged from the entries that are loaded into memory. */
  readonly filter?: (entry: JournalEntry) => JournalEntry;
}

const MAX_BYTES = 4 * 1024 * 1024;
/** The number of recent entries that are kept in memory for clients that follow the log. */
const RECENT = 1_000;
/** The maximum number of entries in one response. */
export const PAGE = 1_000;

/** An open event log. */
export class Journal {
  readonly #reader: PageReader;
  readonly #node: string;
  readonly #file: JournalFile;
  #recent: JournalEntry[] = [];
  #nextId: number;
  readonly #watchers: ((entry: JournalEntry) => void)[] = [];

  private constructor(
    dir: string,
    options: JournalOptions,
    size: number,
    entries: readonly JournalEntry[],
  ) {
    this.#reader = new PageReader(dir, options.moduleUrl);
    this.#node = options.node;
    this.#file = new JournalFile({
      path: `${dir}/${FILE}`,
      oldPath: `${dir}/${OLD_FILE}`,
      maxBytes: options.maxBytes ?? MAX_BYTES,
      onFailure: (why) =>
        options.onFailure?.(
          `cannot write the event log in ${dir} on ${options.node}: ${why}. Events are being ` +
            "lost. Check the disk and its free space",
        ),
    }, size);
    this.#recent = entries.slice(-RECENT).map((entry) => options.filter?.(entry) ?? entry);
    this.#nextId = (entries.at(-1)?.id ?? 0) + 1;
  }

  /** Opens the event log in a state directory, which is created if it is missing. */
  static open(dir: string, options: JournalOptions): Journal {
    Deno.mkdirSync(dir, { recursive: true, mode: 0o700 });
    const path = `${dir}/${FILE}`;
    using file = Deno.openSync(path, { create: true, read: true, append: true, mode: 0o600 });
    const bytes = Deno.readFileSync(path);
    // Any bytes after the last newline are an incomplete line from a crash.
    const size = bytes.lastIndexOf(0x0a) + 1;
    if (size < bytes.length) file.truncateSync(size);
    const entries = [
      ...readEntries(`${dir}/${OLD_FILE}`),
      ...parseJournal(bytes.subarray(0, size)),
    ];
    return new Journal(dir, options, size, entries);
  }

  /**
   * Appends an event and returns its entry. Debug and transient events appear only in the agent's
   * log, so the result for them is undefined.
   */
  append(note: LogEvent): JournalEntry | undefined {
    if (note.level === "debug" || note.fleeting) return undefined;
    const entry: JournalEntry = {
      id: this.#nextId++,
      time: new Date().toISOString(),
      level: note.level,
      rule: note.rule,
      ...(note.group !== undefined && { group: note.group }),
      node: note.node ?? this.#node,
      ...(note.node !== undefined && note.node !== this.#node && { by: this.#node }),
      text: note.text,
      known: note.known,
      ...(note.public && { public: true }),
      ...(note.timing && { timing: note.timing }),
    };
    this.#recent.push(entry);
    if (this.#recent.length > 2 * RECENT) this.#recent = this.#recent.slice(-RECENT);
    this.#file.append(JSON.stringify(entry));
    for (const watcher of this.#watchers) watcher(entry);
    return entry;
  }

  /** Calls `watcher` with each entry that is added from now on. */
  watch(watcher: (entry: JournalEntry) => void): void {
    this.#watchers.push(watcher);
  }

  /**
   * Returns a JSON array of up to {@linkcode PAGE} entries whose id is greater than `after`, oldest
   * first.
   */
  async page(after: number): Promise<string> {
    const first = this.#recent[0]?.id ?? this.#nextId;
    if (after + 1 >= first) {
      return JSON.stringify(this.#recent.filter(({ id }) => id > after).slice(0, PAGE));
    }
    for (;;) {
      await this.written();
      const { rotations } = this.#file;
      const page = await this.#reader.read(after, PAGE);
      // Retry if the log was rotated between the reads of its two files, which would leave a gap.
      if (rotations === this.#file.rotations) return page;
    }
  }

  /**
   * Returns the newest entries from memory, the oldest first. Only {@linkcode RECENT} entries are
   * sure to be available.
   */
  newest(count: number): readonly JournalEntry[] {
    return this.#recent.slice(-count);
  }

  /** Id of the newest entry; 0 when there is none. */
  get last(): number {
    return this.#nextId - 1;
  }

  /** Synchronously makes all entries durable, unless the disk fails or hangs. */
  flush(): void {
    this.#file.flush();
  }

  /** Resolves when all appended entries have been written to the files. */
  written(): Promise<void> {
    return this.#file.written();
  }

  /** Makes all entries durable, and closes the file. */
  close(): Promise<void> {
    this.#reader.close();
    return this.#file.close();
  }
}
