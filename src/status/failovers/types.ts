/** The record of failovers in the status document. Keys may be added but not renamed or removed. */

/** A `switchover` is planned. A `failover` follows a failure. */
export type MoveKind = "failover" | "switchover";

/** One move of a group from one node to another. */
export interface Move {
  readonly group: string;
  /** The group's epoch on the new node. Together with `group`, it identifies the move on any node. */
  readonly epoch: number;
  readonly kind: MoveKind;
  readonly from: string;
  readonly to: string;
  /** Why the group moved, as a clause that can follow "because". */
  readonly cause: string;
  /** How long the group did not serve, or null if the reporting node was cut off meanwhile. */
  readonly downMs: number | null;
  /** When the reporting node saw the group running again, in ISO 8601 format. */
  readonly at: string;
  /** The whole move as one sentence. */
  readonly text: string;
}

/** The moves of one kind of one group. */
export interface MoveTotal {
  readonly group: string;
  readonly kind: MoveKind;
  readonly count: number;
  /** How many of them ended on the reporting node. Absent if none did. */
  readonly arrivals?: number;
  /** The sum of the known downtimes. */
  readonly downMs: number;
}

/** The moves that the reporting agent has seen since it started. */
export interface FailoverRecord {
  /** One entry for each group and kind, also if the count is 0. */
  readonly totals: readonly MoveTotal[];
  /** The most recent moves, with the newest first. */
  readonly recent: readonly Move[];
}
