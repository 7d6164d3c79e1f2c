/**
 * `bascule events`: shows the local node's event log, including the entries of previous agent
 * processes. It also works while the agent is not running.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional, withDefault } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { choice, integer } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { errorMessage } from "../../base/errors.ts";
import { sleep } from "../../os/process/timers.ts";
import { eventText } from "../../status/event_text.ts";
import { formatFacts } from "../../base/format.ts";
import { AgentUnreachable, askAgent } from "../../api/client.ts";
import { PAGE } from "../../status/journal.ts";
import { type JournalEntry, parseJournal, readJournal } from "../../status/journal_entries.ts";
import { formatLine } from "../../status/logging.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { groupName } from "../base/names.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { caveatLines, followAllEvents, readAllEvents } from "./all_events.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import { openConfig } from "../../config/selection.ts";

/** The polling interval of `--follow`, in milliseconds. */
const FOLLOW_INTERVAL = 500;
/** An id larger than that of any event. */
const MAX_EVENT_ID = 10 ** 14;
const LEVELS = ["info", "warning", "error"] as const;

export const eventsCommand = defineCommand(
  "events",
  {
    brief: message`Show the event log of the local node, or of all nodes.`,
    description:
      `The event log records what the agent observed and decided, oldest entry first, and is
      kept across restarts. If the agent is not running, the log is read from the state directory.
      The exit code is 1 if no entry matches.`,
  },
  object({
    group: optional(argument(groupName, {
      description: message`Show only the events of this group. Default: all events.`,
    })),
    all: optional(option("--all", {
      description:
        message`Merge the newest 1000 events of every node, corrected for differences between their clocks. Missing events and wrong clocks are reported on standard error.`,
    })),
    last: withDefault(
      option("--last", integer({ metavar: "N", min: 0 }), {
        description: message`The number of events to show.`,
      }),
      20,
    ),
    level: withDefault(
      option("--level", choice(LEVELS, { metavar: "LEVEL" }), {
        description: message`The lowest level to show: info, warning or error.`,
      }),
      "info" as const,
    ),
    with: multiple(option("--with", path({ metavar: "FILE" }), {
      description:
        message`Merge in, by timestamp, the output of "bascule events --json" from another node. Use - for standard input. May be repeated.`,
    })),
    follow: optional(option("-f", "--follow", {
      description: message`Keep printing new events until interrupted.`,
    })),
    json: optional(option("--json", { description: message`Print one JSON object per line.` })),
  }),
  runEvents,
);

type Events = GlobalOptions & {
  readonly group: string | undefined;
  readonly all: boolean | undefined;
  readonly last: number;
  readonly level: typeof LEVELS[number];
  readonly with: readonly string[];
  readonly follow: boolean | undefined;
  readonly json: boolean | undefined;
};

/** Prints the matching events. Throws a {@link CommandError} if there are none. */
export async function runEvents(options: Events): Promise<number> {
  const matches = ({ group, level }: JournalEntry) =>
    [undefined, group, group && writtenName(group)].includes(options.group) &&
    (LEVELS as readonly string[]).indexOf(level) >=
      LEVELS.indexOf(options.level);
  const print = (entries: readonly JournalEntry[]) => {
    for (const entry of entries) {
      printLine(options.json === true ? JSON.stringify(entry) : formatEntry(entry));
    }
  };
  if (options.all === true) return await showAll(options, matches, print);
  const directory = runtimeDirectory(options);
  const others = options.with.map((file) => entriesOf(file).filter(matches));
  const { entries: own, last } = await lastEntries(directory, options, matches);
  const entries = others.length === 0 ? own : newest(merged([own, ...others]), options.last);
  print(entries);
  if (options.follow !== true) {
    if (entries.length > 0 || options.last === 0) return EXIT.done;
    throw new CommandError(`the event log has no entries ${describeFilter(options)}`);
  }
  for (let seen = last;;) {
    await sleep(FOLLOW_INTERVAL);
    const page = await nextPage(directory, seen);
    print(page.filter(matches));
    seen = page.at(-1)?.id ?? seen;
  }
}

async function showAll(
  options: Events,
  matches: (entry: JournalEntry) => boolean,
  print: (entries: readonly JournalEntry[]) => void,
): Promise<number> {
  if (options.with.length > 0) {
    throw new CommandError(
      "--all cannot be combined with --with, because it already includes the other nodes",
      EXIT.usage,
    );
  }
  const show = (entries: readonly JournalEntry[]) =>
    print(options.json === true ? entries : entries.map(namingObserver));
  const log = await readAllEvents(options, options.follow === true);
  const found = newest(log.events.filter(matches), options.last);
  show(found);
  // If fewer events were found than requested, warn about missing events of any age.
  const caveats = caveatLines(log, found.length < options.last ? "" : found[0]?.time);
  for (const line of caveats) printError(line);
  if (options.follow === true) {
    await followAllEvents(options, log, FOLLOW_INTERVAL, (events) => show(events.filter(matches)));
  }
  if (found.length > 0 || options.last === 0) return EXIT.done;
  throw new CommandError(`the event logs have no entries ${describeFilter(options)}`);
}

function describeFilter({ group, level }: Events): string {
  const about = group === undefined ? "" : ` for group ${group}`;
  return `of level ${level} or above${about}`;
}

/** Reads another node's events from a file that was given with `--with`. */
function entriesOf(file: string): JournalEntry[] {
  const entries = parseJournal(readFile(file));
  if (entries.length > 0) return entries;
  const what = file === "-" ? "the standard input" : file;
  throw new CommandError(
    `${what} contains no events. It must be the output of "bascule events --json"`,
  );
}

function readFile(file: string): Uint8Array {
  try {
    return readFileSync(file === "-" ? 0 : file);
  } catch (error) {
    throw new CommandError(errorMessage(error));
  }
}

/**
 * Merges event logs by their uncorrected timestamps. An event about another node is labelled with
 * the node that observed it.
 */
function merged(journals: readonly (readonly JournalEntry[])[]): JournalEntry[] {
  return journals.flat().map(namingObserver)
    .sort((a, b) => a.time < b.time ? -1 : a.time > b.time ? 1 : 0);
}

function namingObserver(entry: JournalEntry): JournalEntry {
  return entry.by ? { ...entry, text: `${entry.text} (seen by ${entry.by})` } : entry;
}

/**
 * Fetches the newest events from the agent, or from the state directory if the agent is
 * unreachable.
 */
async function lastEntries(
  directory: string,
  options: Events,
  matches: (entry: JournalEntry) => boolean,
): Promise<Found> {
  try {
    return await newestEntries(directory, options.last, matches);
  } catch (error) {
    const absent = error instanceof CommandError && error.cause instanceof AgentUnreachable;
    if (!absent || options.follow === true) throw error;
    const state = options.paths.state ?? openConfig(options).paths.state;
    const all = readableJournal(state);
    if (all.length === 0) throw error;
    printError(`${error.message}\nShowing the event log stored in ${state}:`);
    return { entries: newest(all.filter(matches), options.last), last: all.at(-1)!.id };
  }
}

/**
 * Reads the stored event log. Without permission the result is empty, and the caller reports the
 * socket's error, which has the same cause.
 */
function readableJournal(state: string): readonly JournalEntry[] {
  try {
    return readJournal(state);
  } catch (error) {
    if (error instanceof Deno.errors.PermissionDenied) return [];
    throw error;
  }
}

/**
 * Fetches the events that follow the id `after`. The result is empty while the agent is restarting.
 */
async function nextPage(directory: string, after: number): Promise<readonly JournalEntry[]> {
  try {
    return (await ask(directory, after)).events;
  } catch (error) {
    if (error instanceof CommandError) return [];
    throw error;
  }
}

function newest<T>(entries: readonly T[], count: number): readonly T[] {
  return entries.slice(Math.max(0, entries.length - count));
}

interface Found {
  readonly entries: readonly JournalEntry[];
  /** The id of the newest event in the log, whether or not it matches. */
  readonly last: number;
}

/**
 * Returns the newest matching entries of the agent's event log, the oldest first.
 *
 * @param pages the maximum number of pages of 1,000 entries to search, starting at the end
 */
export async function newestEntries(
  directory: string,
  wanted: number,
  matches: (entry: JournalEntry) => boolean,
  pages = Infinity,
): Promise<Found> {
  const { last } = await ask(directory, MAX_EVENT_ID);
  let found: JournalEntry[] = [];
  for (let end = last, page = 0; end > 0 && found.length < wanted && page < pages; page++) {
    const after = Math.max(0, end - PAGE);
    const entries = (await ask(directory, after)).events.filter(({ id }) => id <= end);
    // Log rotation has deleted the older entries.
    if (entries.length === 0) break;
    found = [...entries.filter(matches), ...found];
    end = after;
  }
  return { entries: newest(found, wanted), last };
}

async function ask(
  directory: string,
  after: number,
): Promise<{ readonly events: readonly JournalEntry[]; readonly last: number }> {
  return await askAgent(directory, "GET", `/v1/events?after=${after}`) as {
    readonly events: readonly JournalEntry[];
    readonly last: number;
  };
}

/** Formats an event as a log line, followed by the facts that were recorded with it. */
export function formatEntry({ time, level, rule, group, node, text, known }: JournalEntry): string {
  const summary = eventText({ group, text });
  const facts = formatFacts(known);
  return formatLine(
    { time: new Date(time), level, node, rule },
    facts ? `${summary} [${facts}]` : summary,
  );
}
