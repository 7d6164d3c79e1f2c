/** The state of a live migration on its source and on its target. It is never stored. */
import type { Decision } from "../../protocol/decision.ts";
import type { StatedDeparture } from "../../protocol/migration.ts";

/** The migrations of one group. The modules in `groups/migration` write this state. */
export class MigrationState {
  departure: Departure | null = null;
  arrival: Arrival | null = null;
  /** The number of migrations that this agent has begun, which makes their IDs unique. */
  departures = 0;
}

/** A migration from this node. */
export interface Departure extends StatedDeparture {
  /** The release that the migration precedes. */
  readonly decision: Decision;
  /** The time, and the version of the group's record, at which the step began. */
  readonly since: number;
  readonly version: number;
}

/** A migration to this node. */
export interface Arrival {
  readonly id: string;
  readonly from: string;
  /** The era and the epoch in which the guest ran on the source. */
  readonly era: number;
  readonly epoch: number;
  /** `complete`: the source has reported `sent`. */
  step: "preparing" | "prepared" | "complete" | "resuming" | "discarding";
  refusal?: string;
}

/** Whether the guest is still on its source, and is about to leave. */
export function isUnderWay(departure: StatedDeparture | null | undefined): boolean {
  return departure?.step === "queued" || isActive(departure);
}

/** Whether the migration has left the queue of its source, and has not ended yet. */
export function isActive(departure: StatedDeparture | null | undefined): boolean {
  return departure?.step === "offered" || departure?.step === "sending";
}
