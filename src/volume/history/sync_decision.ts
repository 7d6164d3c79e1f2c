/**
 * Decides how much must be copied when a Primary connects to a replica, as a pure function.
 *
 * The direction is fixed: the Primary according to the cluster state is the source. Generations
 * only determine whether the target holds an older state of the source (the dirty bits then list
 * every difference), unrelated data, or newer data that must not be discarded without consent.
 */
import type { Generations } from "../../wire/link_frames.ts";

/** What the decision looks at on one side. */
export interface SyncSide {
  readonly generations: Generations;
  /** Dirty blocks in its bitmap about the other, activity logs of crashed Primaries included. */
  readonly dirtyBlocks: number;
  /** Its data are a mixture left by a resync that did not finish. */
  readonly inconsistent: boolean;
  /** Never written by this program. */
  readonly blank: boolean;
}

/** What is to be done, and why, in words for the journal. */
export interface SyncDecision {
  /**
   * `none`: nothing to copy. `bitmap`: the union of both sides' dirty blocks. `full`: everything.
   * `split-brain`: both have data of their own. `unrelated`: nothing in common. The last two connect
   * only after a person has said whose data are to be discarded.
   */
  readonly verdict: "none" | "bitmap" | "full" | "split-brain" | "unrelated";
  readonly reason: string;
  /** With `split-brain`: the dirty blocks of both name every difference. */
  readonly tracked?: boolean;
}

/**
 * Decides. `bound`: the source's bitmap is about this very target (or about none yet); a bitmap kept
 * for another replica, or for a newer state of this one's disk, says nothing of its data.
 */
export function decideSync(source: SyncSide, target: SyncSide, bound: boolean): SyncDecision {
  const s = source.generations;
  const t = target.generations;
  if (source.inconsistent) {
    return { verdict: "unrelated", reason: "the replica of the Primary is Inconsistent" };
  }
  if (bound && s.current === t.current) {
    return byBitmap(source, target, "both replicas have the same generation");
  }
  if (bound && s.bitmap !== "" && s.bitmap === t.current) {
    return byBitmap(source, target, "the bitmap lists all changes since the last connection");
  }
  if (target.blank) {
    return { verdict: "full", reason: "the Secondary is a new replica" };
  }
  if (s.current === t.current || s.bitmap === t.current || s.history.includes(t.current)) {
    return {
      verdict: "full",
      reason: bound
        ? "the Secondary is older than the changes that the bitmap lists"
        : "the disk of the Secondary was replaced or restored from an old copy",
    };
  }
  if (target.inconsistent) {
    return {
      verdict: "full",
      reason: "the Secondary is Inconsistent and shares no history with the Primary",
    };
  }
  if (t.bitmap !== "" && (t.bitmap === s.bitmap || t.bitmap === s.current)) {
    const reason = "both were written independently";
    return { verdict: "split-brain", reason, tracked: bound };
  }
  const past = [s.current, s.bitmap, ...s.history].filter((one) => one !== "");
  if (past.some((one) => t.bitmap === one || t.history.includes(one))) {
    return {
      verdict: "split-brain",
      reason: "both continued independently from an earlier common state",
    };
  }
  return { verdict: "unrelated", reason: "they share no history" };
}

/** The bits decide; a single one on either side forbids "nothing to do". */
function byBitmap(source: SyncSide, target: SyncSide, reason: string): SyncDecision {
  const dirty = source.dirtyBlocks > 0 || target.dirtyBlocks > 0;
  return { verdict: dirty ? "bitmap" : "none", reason };
}
