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
  /** The group may not be at fault, so the ban ends if no other node can run the group. */
  readonly isTentative?: boolean;
}

export class FailureState {
  ban: Ban | null = null;
  /** The number of failures. It is reset `failure_timeout` after `countedSince`. */
  count = 0;
  /** When the last ban expired. */
  countedSince = 0;
  /** The number of cleanups in the known record. */
  cleanups = 0;
  /** The version of the record in which this node first saw the latest cleanup. */
  cleanedIn = 0;
}
