/** Obtains the events of all nodes for `bascule events --all`. */
import { AgentUnreachable, askAgent } from "../../api/client.ts";
import { ROUTE } from "../../api/merged_events.ts";
import { sleep } from "../../os/process/timers.ts";
import { type JournalEntry, readJournal } from "../../status/journal_entries.ts";
import { formatTime } from "../../status/logging.ts";
import { caveatsOf, loggerOf, mergeLogs, sourceOf } from "../../status/timeline/merge.ts";
import { asLogged, NodeLog } from "../../status/timeline/node_log.ts";
import { readCopies } from "../../status/timeline/stored_copies.ts";
import type { MergedEvent, MergedLog } from "../../status/timeline/types.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { CommandError } from "../../base/exit.ts";
import { openConfig } from "../../config/selection.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError } from "../base/output.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";

/** The number of events that are remembered as printed. It exceeds what an agent holds. */
const REMEMBERED = 50_000;

/**
 * Fetches the events of all nodes from the agent. If it is not running and `needsAgent` is false,
 * they are read from the state directory.
 */
export async function readAllEvents(
  options: GlobalOptions,
  needsAgent: boolean,
): Promise<MergedLog> {
  try {
    return await askAgent(runtimeDirectory(options), "GET", ROUTE) as MergedLog;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    if (!(error.cause instanceof AgentUnreachable) || needsAgent) throw error;
    const { nodes, paths: { state } } = openConfig(options);
    const stored = storedEvents(state, nodes.map(({ name }) => name));
    if (stored === null) throw error;
    printError(`${error.message}\nShowing the events stored in ${state}:`);
    return stored;
  }
}

/** The lines that report missing events and wrong clocks. `from` is the oldest time of interest. */
export function caveatLines(log: MergedLog, from: string | undefined): string[] {
  return caveatsOf(log, from, formatTime).map((caveat) => `Note: ${sanitizeLogLine(caveat)}`);
}

/** Passes new events to `show` until the process is interrupted. The agent may restart meanwhile. */
export async function followAllEvents(
  options: GlobalOptions,
  first: MergedLog,
  interval: number,
  show: (events: readonly MergedEvent[]) => void,
): Promise<never> {
  const directory = runtimeDirectory(options);
  const seen = new Set(first.events.map(keyOf));
  for (let last = first;;) {
    await sleep(interval);
    let log: MergedLog;
    try {
      log = await askAgent(directory, "GET", `${ROUTE}?cursor=${last.cursor}`) as MergedLog;
    } catch (error) {
      if (error instanceof CommandError) continue;
      throw error;
    }
    show(log.events.filter((event) => !seen.has(keyOf(event))));
    for (const event of log.events) seen.add(keyOf(event));
    for (const key of seen.keys().take(Math.max(0, seen.size - REMEMBERED))) seen.delete(key);
    const changed = log.sources.filter(({ node, state }) =>
      state !== "behind" && state !== last.sources.find((each) => each.node === node)?.state
    );
    for (const line of caveatLines({ ...log, sources: changed }, undefined)) printError(line);
    last = log;
  }
}

function keyOf(event: MergedEvent): string {
  return `${loggerOf(event)} ${event.id} ${event.loggedTime ?? event.time}`;
}

/** Returns null if the state directory has no event log that the user may read. */
function storedEvents(directory: string, nodes: readonly string[]): MergedLog | null {
  let entries: JournalEntry[];
  try {
    entries = readJournal(directory);
  } catch (error) {
    if (error instanceof Deno.errors.PermissionDenied) return null;
    throw error;
  }
  const newest = entries.at(-1);
  if (newest === undefined) return null;
  const own = new NodeLog(loggerOf(newest));
  own.restore(asLogged(entries), Date.now());
  const copies = readCopies(directory, Date.now());
  const others = nodes.filter((node) => node !== own.node)
    .map((node) => copies.find((copy) => copy.node === node) ?? new NodeLog(node));
  return {
    node: own.node,
    events: mergeLogs([own, ...others], 0),
    sources: [sourceOf(own, "current", 0), ...others.map((log) => sourceOf(log, "unreachable", 0))],
    cursor: "",
    full: true,
  };
}
