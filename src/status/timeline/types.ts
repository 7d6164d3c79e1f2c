/**
 * The event logs of all nodes as one timeline, for `bascule events --all` and the dashboard.
 *
 * - `steady_clock.ts` gives each agent a clock that is never set.
 * - `node_log.ts` holds the newest events of one node, with their times on that clock.
 * - `merge.ts` merges these logs, and describes missing events and wrong clocks.
 * - `stored_copies.ts` defines the file that holds the copies of other nodes' logs.
 *
 * The types in this file are the response of `GET /v1/events/all`.
 *
 * @module
 */
import type { JournalEntry } from "../journal_entries.ts";

/** An event whose `time` is on the clock of the answering node. */
export interface MergedEvent extends JournalEntry {
  /** The time in the event log of the node that logged the event, if it differs from `time`. */
  readonly loggedTime?: string;
}

/** Whether the answering node receives the events of a node, or why it does not. */
export type SourceState = "current" | "behind" | "unreachable" | "serial";

/** How complete the events of one node are. */
export interface LogSource {
  readonly node: string;
  readonly state: SourceState;
  /** Events before this time are missing. Null if no earlier event is missing. */
  readonly completeSince: string | null;
  /** Events after this time may be missing. Null if no event of the node has been received. */
  readonly completeUntil: string | null;
  /** How far the node's clock is ahead of the answering node's clock. Null if that is unknown. */
  readonly clockOffsetMs: number | null;
}

/** The newest events of all nodes. */
export interface MergedLog {
  /** The answering node. */
  readonly node: string;
  /** Oldest first. */
  readonly events: readonly MergedEvent[];
  readonly sources: readonly LogSource[];
  /** A request with this cursor returns only the events that have arrived since. */
  readonly cursor: string;
  /** True if the request had no valid cursor, so `events` holds all events. */
  readonly full: boolean;
}
