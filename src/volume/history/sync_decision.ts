/**
 * Decides how much must be copied when a Primary connects to a replica, as a pure function.
 *
 * **The problem.** The Primary's bitmap lists the blocks that have changed since the replicas
 * parted. Copying only those is correct only if the other disk is still in the state in which it
 * left. It may instead have been replaced, restored from an old copy, or promoted and written.
 * Comparing the data would take hours, and would not show which side has writes that must be kept.
 *
 * **The solution.** A replica that continues without its peer begins a new *generation*, which is
 * an ID in its superblock. It stores the `current` one, the one since which its `bitmap` has been
 * kept, and a `history` of earlier ones (`generations.ts`).
 *
 * **An example.** Both replicas have generation G1, which followed G0. Node b fails, and a
 * continues with `current` G2, `bitmap` G1, and the `history` G1, G0. Later, b returns:
 *
 * | Node b has | What happened | Outcome |
 * | --- | --- | --- |
 * | `current` G1 | It was only down. | `bitmap`, or `none` without dirty blocks |
 * | `current` G0 | Its disk was restored from an old copy. | `full` |
 * | a blank disk | Its disk was replaced. | `full` |
 * | `current` G3, `bitmap` G1 | It was promoted by force. | `split-brain` |
 * | only unknown generations | It belongs to another volume. | `unrelated` |
 *
 * **Invariants.**
 * - The direction is fixed: the Primary according to the cluster state is the source. Generations
 *   never choose it, and they are only compared for equality.
 * - A target is overwritten without consent only if the source knows its generation, or if it is
 *   blank or Inconsistent.
 * - The bitmap is trusted only for the replica and the generation for which it was kept.
 * - Equal generations do not prove equal data, because a crash leaves writes on one disk only. The
 *   dirty blocks of both replicas are therefore copied.
 */
import type { Generations } from "../../wire/link_frames.ts";

/** The facts about one replica on which the decision is based. */
export interface SyncSide {
  readonly generations: Generations;
  /**
   * The number of dirty blocks in the replica's bitmap, including those recovered from its activity
   * log.
   */
  readonly dirtyBlocks: number;
  /** Whether an unfinished resync has left a mixture of old and new blocks. */
  readonly inconsistent: boolean;
  /** Whether the replica is new and has never been written. */
  readonly blank: boolean;
}

/** The decision, with a reason for the event log. */
export interface SyncDecision {
  /**
   * `none` copies nothing, `bitmap` copies the blocks that are dirty on either replica, and `full`
   * copies everything. With `split-brain` both replicas have their own writes, and with `unrelated`
   * they share no history. In those two cases they connect only after one side's data has been
   * discarded.
   */
  readonly outcome: "none" | "bitmap" | "full" | "split-brain" | "unrelated";
  readonly reason: string;
  /** For `split-brain`: whether the two bitmaps together list every difference. */
  readonly tracked?: boolean;
}

/**
 * Decides what to copy. `bound` means that the source's bitmap tracks this target, or no replica
 * yet. A bitmap that was kept for another replica, or for a newer state of the target's disk,
 * cannot be used.
 */
export function decideSync(source: SyncSide, target: SyncSide, bound: boolean): SyncDecision {
  const s = source.generations;
  const t = target.generations;
  if (source.inconsistent) {
    return { outcome: "unrelated", reason: "the replica of the Primary is Inconsistent" };
  }
  if (bound && s.current === t.current) {
    return byBitmap(source, target, "both replicas have the same generation");
  }
  if (bound && s.bitmap !== "" && s.bitmap === t.current) {
    return byBitmap(source, target, "the bitmap lists all changes since the last connection");
  }
  if (target.blank) {
    return { outcome: "full", reason: "the Secondary is a new replica" };
  }
  if (s.current === t.current || s.bitmap === t.current || s.history.includes(t.current)) {
    return {
      outcome: "full",
      reason: bound
        ? "the Secondary is older than the changes that the bitmap lists"
        : "the disk of the Secondary was replaced or restored from an old copy",
    };
  }
  if (target.inconsistent) {
    return {
      outcome: "full",
      reason: "the Secondary is Inconsistent and shares no history with the Primary",
    };
  }
  if (t.bitmap !== "" && (t.bitmap === s.bitmap || t.bitmap === s.current)) {
    const reason = "both were written independently";
    return { outcome: "split-brain", reason, tracked: bound };
  }
  const past = [s.current, s.bitmap, ...s.history].filter((one) => one !== "");
  if (past.some((one) => t.bitmap === one || t.history.includes(one))) {
    return {
      outcome: "split-brain",
      reason: "both continued independently from an earlier common state",
    };
  }
  return { outcome: "unrelated", reason: "they share no history" };
}

/** A resync is needed if either replica has at least one dirty block. */
function byBitmap(source: SyncSide, target: SyncSide, reason: string): SyncDecision {
  const dirty = source.dirtyBlocks > 0 || target.dirtyBlocks > 0;
  return { outcome: dirty ? "bitmap" : "none", reason };
}
