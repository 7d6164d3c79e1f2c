/**
 * Decides whether a copy belongs to the history of a volume's data, and whether it may hold damage.
 *
 * A copy belongs to the history if it has the volume's lineage, and the volume's data descends from
 * the generation in which the copy was made. A copy by version 0.2.0 states only its lineage.
 */
import { type Audit, isSuperseded } from "./audit.ts";
import type { SnapshotLabel } from "./snapshot_frames.ts";

/** What a replica knows about the past of its data. */
export interface History {
  /** The lineage changes with a reinstallation or a forced promotion. */
  readonly lineage?: string;
  /** The present generation, and the known generations from which the data descends. */
  readonly ancestry?: readonly string[];
  /** See `SnapshotLabel.apart`. */
  readonly apart?: boolean;
  readonly audit?: Audit;
}

/** A backup or an off-site copy. */
export interface Copy {
  readonly lineage: string;
  readonly snapshot: { readonly name: string };
}

/** The label to store with a copy. The origin is in its name, because older receivers keep that. */
export function labelOfCopy({ generation, period = 0, apart, ...label }: SnapshotLabel) {
  if (generation === undefined) return label;
  return { ...label, name: `${label.name}@${generation}:${period}${apart ? ":apart" : ""}` };
}

/** The origin that `labelOfCopy` has stored, if any. */
export function originOf(
  { snapshot }: Copy,
): Pick<SnapshotLabel, "generation" | "period" | "apart"> {
  const [, generation, period, apart] = /@([^:]+):(\d+)(:apart)?$/.exec(snapshot.name) ?? [];
  return generation ? { generation, period: Number(period), ...(apart && { apart: true }) } : {};
}

/** Whether the copy holds an earlier state of this data. An older agent reports no ancestry. */
export function belongs(copy: Copy, { lineage, ancestry }: History): boolean {
  const { generation } = originOf(copy);
  return copy.lineage.split("+")[0] === lineage &&
    (generation === undefined || (ancestry?.includes(generation) ?? true));
}

/** Whether a difference between the replicas was found or repaired after the copy was made. */
export function needsRenewal(copy: Copy, history: History): boolean {
  return belongs(copy, history) && isSuperseded(history.audit, originOf(copy).period);
}

/** Whether the copy, if it is recent, makes another one unnecessary. */
export function standsIn(copy: Copy, history: History): boolean {
  // A copy from the idle side of a partition does not count for the other side, because its time is
  // recent but its data is old.
  const isBehind = originOf(copy).apart && !history.apart;
  return belongs(copy, history) && !needsRenewal(copy, history) && !isBehind;
}
