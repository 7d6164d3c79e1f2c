/**
 * The decision journal: every note of an agent as one line of JSON, kept across restarts and bounded
 * in size. A line torn by a crash is dropped; a disk that refuses or hangs does not stop the agent.
 */
import type { Note } from "../cluster/protocol/messages.ts";
import { JournalFile } from "./journal_file.ts";

/** One entry. Ids grow by one and are never used twice in one state directory. */
export interface JournalEntry {
  readonly id: number;
  /** Wall clock, UTC, ISO 8601 with milliseconds. */
  readonly time: string;
  readonly level: Note["level"];
  readonly rule: string;
  readonly group?: string;
  /** The node that the note is about; this one unless it says otherwise. */
  readonly node: string;
  /** Whose journal it is from, where that is another node than {@linkcode node}. */
  readonly by?: string;
  readonly text: string;
  readonly known: Note["known"];
}

/** How a journal is kept. */
export interface JournalOptions {
  /** Name of this node. */
  readonly node: string;
  /** Size of a file, in bytes, at which it is rotated; two are kept. Default 4 MiB. */
  readonly maxBytes?: number;
  /** Told once when writing begins to fail. */
  readonly onFailure?: (text: string) => void;
}

const FILE = "journal.jsonl";
const OLD_FILE = "journal.1.jsonl";
const MAX_BYTES = 4 * 1024 * 1024;
/** Entries kept in memory, for those who follow. */
const RECENT = 1_000;
/** Bytes that are parsed at a time for an old page: heartbeats are sent in between. */
const PIECE = 64 * 1024;
/** Most entries in one answer. */
export const PAGE = 1_000;

/** An open journal. */
export class Journal {
  readonly #dir: string;
  readonly #node: string;
  readonly #file: JournalFile;
  #recent: JournalEntry[] = [];
  #nextId: number;

  private constructor(
    dir: string,
    options: JournalOptions,
    size: number,
    entries: readonly JournalEntry[],
  ) {
    this.#dir = dir;
    this.#node = options.node;
    this.#file = new JournalFile({
      path: `${dir}/${FILE}`,
      oldPath: `${dir}/${OLD_FILE}`,
      maxBytes: options.maxBytes ?? MAX_BYTES,
      onFailure: (why) =>
        options.onFailure?.(`the journal in ${dir} cannot be written: ${why}; free space there`),
    }, size);
    this.#recent = entries.slice(-RECENT);
    this.#nextId = (entries.at(-1)?.id ?? 0) + 1;
  }

  /** Opens the journal in a state directory, which is created if it is missing. */
  static open(dir: string, options: JournalOptions): Journal {
    Deno.mkdirSync(dir, { recursive: true, mode: 0o700 });
    const path = `${dir}/${FILE}`;
    using file = Deno.openSync(path, { create: true, read: true, append: true, mode: 0o600 });
    const bytes = Deno.readFileSync(path);
    // What follows the last line feed was torn by a crash.
    const size = bytes.lastIndexOf(0x0a) + 1;
    if (size < bytes.length) file.truncateSync(size);
    const entries = [
      ...readEntries(`${dir}/${OLD_FILE}`),
      ...parseJournal(bytes.subarray(0, size)),
    ];
    return new Journal(dir, options, size, entries);
  }

  /** Adds a note. Debug and fleeting ones are only for the log: they are not kept, and give undefined. */
  append(note: Note): JournalEntry | undefined {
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
    };
    this.#recent.push(entry);
    if (this.#recent.length > 2 * RECENT) this.#recent = this.#recent.slice(-RECENT);
    this.#file.append(JSON.stringify(entry));
    return entry;
  }

  /** Entries with an id above `after`, oldest first, at most `limit` and {@linkcode PAGE}. */
  async after(after: number, limit: number = PAGE): Promise<JournalEntry[]> {
    const first = this.#recent[0]?.id ?? this.#nextId;
    const most = Math.min(limit, PAGE);
    if (after + 1 >= first) return this.#recent.filter(({ id }) => id > after).slice(0, most);
    for (;;) {
      await this.written();
      const { rotations } = this.#file;
      const page = await readPage(this.#dir, after, most);
      // A rotation between the two files would leave a gap.
      if (rotations === this.#file.rotations) return page;
    }
  }

  /** The newest entries, oldest first, out of memory: at most {@linkcode RECENT}. */
  newest(count: number): readonly JournalEntry[] {
    return this.#recent.slice(-count);
  }

  /** Id of the newest entry; 0 when there is none. */
  get last(): number {
    return this.#nextId - 1;
  }

  /** Makes what was added durable before it returns, as far as the disk lets it. */
  flush(): void {
    this.#file.flush();
  }

  /** Resolves when the files have what was added. */
  written(): Promise<void> {
    return this.#file.written();
  }

  /** Makes all of it durable and closes the file. */
  close(): Promise<void> {
    return this.#file.close();
  }
}

/** The journal of a state directory, oldest first, whether an agent writes to it or not. */
export function readJournal(dir: string): JournalEntry[] {
  return [...readEntries(`${dir}/${OLD_FILE}`), ...readEntries(`${dir}/${FILE}`)];
}

/**
 * Entries above `after` from the files, without holding up the thread that asks: other threads read, and of
 * what stands before the page one line in a piece is parsed.
 */
async function readPage(dir: string, after: number, most: number): Promise<JournalEntry[]> {
  const page: JournalEntry[] = [];
  for (const name of [OLD_FILE, FILE]) {
    const bytes = await Deno.readFile(`${dir}/${name}`).catch((error) => {
      if (error instanceof Deno.errors.NotFound) return new Uint8Array();
      throw error;
    });
    for (let at = 0; at < bytes.length;) {
      const end = bytes.indexOf(0x0a, at + PIECE) + 1 || bytes.length;
      const last = page.at(-1)?.id ?? after;
      const piece = bytes.subarray(at, end);
      at = end;
      if (endsBy(piece, last)) continue;
      page.push(...parseJournal(piece).filter(({ id }) => id > last));
      if (page.length >= most) return page.slice(0, most);
      await new Promise((resolve) => setTimeout(resolve, 0));
    }
  }
  return page;
}

/** Whether the last of these lines is an entry, and none above `id`. */
function endsBy(lines: Uint8Array, id: number): boolean {
  const [entry] = parseJournal(lines.subarray(lines.lastIndexOf(0x0a, -2) + 1));
  return entry !== undefined && entry.id <= id;
}

function readEntries(path: string): JournalEntry[] {
  try {
    return parseJournal(Deno.readFileSync(path));
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}

/** The entries in these lines; lines that are none, and ids that do not grow, are passed over. */
export function parseJournal(bytes: Uint8Array): JournalEntry[] {
  const entries: JournalEntry[] = [];
  for (const line of new TextDecoder().decode(bytes).split("\n")) {
    if (line === "") continue;
    let value: unknown;
    try {
      value = JSON.parse(line);
    } catch {
      continue;
    }
    if (isEntry(value) && value.id > (entries.at(-1)?.id ?? 0)) entries.push(value);
  }
  return entries;
}

function isEntry(value: unknown): value is JournalEntry {
  if (typeof value !== "object" || value === null) return false;
  const { id, known, ...rest } = value as Partial<Record<keyof JournalEntry, unknown>>;
  const { time, level, rule, node, text } = rest;
  return Number.isSafeInteger(id) && typeof known === "object" && known !== null &&
    [time, level, rule, node, text].every((part) => typeof part === "string");
}
