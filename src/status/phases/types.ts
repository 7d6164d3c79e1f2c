/**
 * The phases of switchovers and failovers.
 *
 * - `recorder.ts` notes in memory what an agent does or awaits (`waits.ts`) while a group is down.
 * - `spans.ts` turns these notes into durations, which are logged when the group is running again.
 * - `outages.ts` joins the durations that the nodes have logged. It compares no clocks.
 * - `wording.ts` describes the result.
 *
 * The types in this file are part of the output of `bascule explain --json`.
 *
 * @module
 */

/** The kinds of phase that this version records. */
export type PhaseKind =
  | "detection"
  | "lease"
  | "fencing"
  | "quorum"
  | "maintenance"
  | "dependency"
  | "candidate"
  | "resync"
  | "stop"
  | "release"
  | "vote"
  | "start"
  | "settle"
  | "agent"
  | "paused"
  | "other";

/** One part of an outage. */
export interface Phase {
  /** A {@linkcode PhaseKind}, unless a newer agent has recorded the phase. */
  readonly kind: string;
  readonly node: string;
  /** The resource or the awaited groups. A start or stop without it concerns the whole group. */
  readonly subject?: string;
  /** The resource failed to start. */
  readonly failed?: true;
  readonly ms: number;
  readonly spentIn: "service" | "bascule" | "other";
  readonly text: string;
}

/** A switchover or a failover. `to` equals `from` if the group failed to start elsewhere. */
export interface Outage {
  readonly group: string;
  /** The epoch in which the group was running again. */
  readonly epoch: number;
  readonly from: string;
  readonly to: string;
  /** When the group was running again, on the clock of the answering node. */
  readonly at: string;
  /** The sum of the phases. */
  readonly totalMs: number;
  readonly phases: readonly Phase[];
  /** The nodes whose own measurements are missing. */
  readonly unreported: readonly string[];
  /** Part of the outage was not observed, such as its beginning. */
  readonly approximate: boolean;
}
