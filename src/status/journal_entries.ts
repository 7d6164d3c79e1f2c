/** The entries of the event log, and how they are read from its two files. */
import type { StateName } from "../base/state_entries.ts";
import type { LogEvent } from "../protocol/messages.ts";
import type { OutageTiming } from "../protocol/outage_timing.ts";

/**
 * One entry of the event log. Ids increase by one, and are never reused within a state directory.
 */
export interface JournalEntry {
  readonly id: number;
  /** The wall-clock time in UTC, in ISO 8601 format with milliseconds. */
  readonly time: string;
  readonly level: LogEvent["level"];
  readonly rule: string;
  readonly group?: string;
  /** The node that the event concerns, by default the node that logged it. */
  readonly node: string;
  /** The node that logged the event, if it differs from {@linkcode node}. */
  readonly by?: string;
  readonly text: string;
  readonly known: LogEvent["known"];
  /** Set if neither the text nor the facts quote a program. */
  readonly public?: boolean;
  /** The logging node's measurement of an outage of the group. */
  readonly timing?: OutageTiming;
}

/** The name of the current file of the event log. */
export const FILE: StateName = "journal.jsonl";
/** The name of the previous, rotated file. */
export const OLD_FILE: StateName = "journal.1.jsonl";
/** The number of bytes that the search for a page skips at a time. */
const CHUNK_BYTES = 64 * 1024;

/**
 * Reads the event log of a state directory, the oldest entry first. An agent may be writing to it.
 */
export function readJournal(dir: string): JournalEntry[] {
  return [...readEntries(`${dir}/${OLD_FILE}`), ...readEntries(`${dir}/${FILE}`)];
}

/**
 * Reads at most `most` entries with ids above `after`. Earlier entries are skipped in chunks, of
 * which only the last line is parsed.
 */
export function readPage(dir: string, after: number, most: number): JournalEntry[] {
  const page: JournalEntry[] = [];
  for (const name of [OLD_FILE, FILE]) {
    const bytes = readBytes(`${dir}/${name}`);
    for (let at = 0; at < bytes.length;) {
      const end = bytes.indexOf(0x0a, at + CHUNK_BYTES) + 1 || bytes.length;
      const last = page.at(-1)?.id ?? after;
      const piece = bytes.subarray(at, end);
      at = end;
      if (endsBy(piece, last)) continue;
      page.push(...parseJournal(piece).filter(({ id }) => id > last));
      if (page.length >= most) return page.slice(0, most);
    }
  }
  return page;
}

/** Whether the last line is a valid entry with an id of at most `id`. */
function endsBy(lines: Uint8Array, id: number): boolean {
  const [entry] = parseJournal(lines.subarray(lines.lastIndexOf(0x0a, -2) + 1));
  return entry !== undefined && entry.id <= id;
}

/** Reads the entries of one file. Returns an empty array if the file is missing. */
export function readEntries(path: string): JournalEntry[] {
  return parseJournal(readBytes(path));
}

function readBytes(path: string): Uint8Array {
  try {
    return Deno.readFileSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return new Uint8Array();
    throw error;
  }
}

/**
 * Parses lines into entries. Invalid lines, and entries whose id does not increase, are skipped.
 */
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
