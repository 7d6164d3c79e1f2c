/** The facts about a group's failure, and about a node that cannot run a group. */
import type { Cause } from "../base/causes.ts";

/** The longest pause before a retry that is not costly, in milliseconds. */
export const MAX_RETRY_PAUSE = 30_000;

/** The milliseconds after which a banned node lets another one retry a group. It then rests for as long. */
export const TURN = 45_000;

/** Whether a node waits for a costly retry. The remaining time of a short pause may be rounded up. */
export function isLongPause(retryIn: number): boolean {
  return retryIn > MAX_RETRY_PAUSE + 1;
}

/** What is known about a failure besides its message. */
export interface FailureFacts {
  readonly code?: Cause;
  /** The id of the resource that has failed. */
  readonly resource?: string;
  /** The resource's own error, without the rest of the reason. It only tells failures apart. */
  readonly symptom?: string;
  /** The lines of the resource's output or journal that probably show the cause. */
  readonly output?: readonly string[];
  /** Set if the reasons quote no program, so that the status port may show them. 0.6.0 never sets it. */
  readonly public?: boolean;
  /**
   * How the node may retry the group if no other node can run it. `soon` and `late` keep the volumes
   * running, and `late` means that a retry is costly. If this is absent, the group must stop first.
   */
  readonly retry?: "soon" | "late" | "never" | undefined;
}

/** A failure of a group. `reason` is for people, and no code may interpret it. */
export interface Failure extends FailureFacts {
  readonly reason: string;
}

/** Why a node cannot run a group. */
export type Objection =
  | { readonly code: "check-failed" | "check-pending"; readonly check: string }
  | {
    readonly code:
      | "unconfigured"
      | "unreachable"
      | "unreported"
      | "stopping"
      | "standby"
      | "unfit"
      | "old-file"
      | "conflict"
      | "banned"
      | "constraint"
      | "replica"
      | "joining";
  };

/** The forced promotion that a decision suggests as a last resort. */
export interface Promotion {
  readonly volume: string;
  /** After the loss of all disks: the nodes whose new replicas are not empty. */
  readonly holders?: readonly string[];
  /** No replica can be promoted until its metadata has been created again. */
  readonly unusable?: true;
}
