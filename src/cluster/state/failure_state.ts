/** The failures of one group on this node. `groups/failures/failures.ts` writes this state. */
import type { Failure } from "../../protocol/failure.ts";

/** The ban of a group from this node. */
export interface Ban extends Failure {
  /** After an unclean stop: the failure that made the stop necessary. */
  readonly cause?: string;
  /** The record's cleanup count when the ban began. A higher count lifts the ban. */
  readonly cleanups: number;
  readonly at: number;
  /** The end of the ban, or Infinity if only a cleanup ends it. */
  readonly until: number;
  /** When the node may retry the group as a last resort, or Infinity if the ban forbids that. */
  readonly retryAt: number;
  /** The number of short pauses that have followed the first one. */
  readonly retries: number;
  /** The epoch in which this node's latest turn has ended (see `groups/turns.ts`). */
  readonly lastTurn?: number;
  /** When this node last ended its turn for a node that is out of contact. */
  readonly apartAt?: number;
  /** Until this time, the node leaves the retries to the others. */
  readonly restsUntil?: number | undefined;
  /** The missing prerequisite has been available again since the failure. */
  readonly isRestored?: boolean;
  /** The failure of the latest retry, if it differs from the first failure. */
  readonly latest?: Failure | undefined;
}

export class FailureState {
  ban: Ban | null = null;
  /** The number of failures. It is reset `failure_timeout` after `countedSince`. */
  count = 0;
  /** When the group last finished starting on this node, or null if it never has. */
  startedAt: number | null = null;
  /** The longest time for which the group ran before one of the counted failures. */
  servedFor = 0;
  /** When the last ban expired. */
  countedSince = 0;
  /** The number of cleanups in the known record. */
  cleanups = 0;
  /** The version of the record in which this node first saw the latest cleanup. */
  cleanedIn = 0;
}
