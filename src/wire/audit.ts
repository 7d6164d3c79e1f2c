/**
 * The record of a volume's verification results, which both replicas store. It divides the life of
 * the volume into numbered *periods*, so that snapshots and backups can be related to the results
 * without a clock.
 */
import { count, flag, list, object, optional } from "./shape.ts";

/** Validates the ranges of periods, including both ends, in which the replicas may have differed. */
export const doubtsShape = list(object({ from: count, to: count }, "drop"));

/** Validates an {@linkcode Audit}. */
export const auditShape = object({
  /** Every change begins a new period. */
  period: count,
  /** The period in which the last complete verification began. */
  checked: count,
  /** A difference was found and has not been repaired. */
  differs: flag,
  /** The oldest range comes first. */
  doubts: doubtsShape,
}, "drop");

/** The findings of all verifications. */
export type Audit = ReturnType<typeof auditShape>;

/** The result of a verification. */
export interface VerifyResult {
  /** When the verification finished, in milliseconds since 1970. */
  readonly at: number;
  /** The number of blocks that differed, or that only one replica could read. */
  readonly differing: number;
  /** Whether all of them were repaired, or are being copied to the Secondary. */
  readonly repaired: boolean;
  /** The blocks that neither replica could read. */
  readonly unread?: number;
}

/** Validates a {@linkcode VerifyResult}. */
export const verifiedShape = object(
  { at: count, differing: count, repaired: flag, unread: optional(count) },
  "refuse",
);

/** Whether a difference was found or repaired after a snapshot of this period was taken. */
export function isSuperseded(audit: Audit | undefined, period = 0): boolean {
  return period <= (audit?.doubts.at(-1)?.to ?? -1);
}
