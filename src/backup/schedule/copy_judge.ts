/**
 * Judges the newest copies of a volume without access to their destination. Each copy leaves its
 * snapshot in both stores as the *base* of the next one, so a node also sees the other node's copies.
 */
import type { CopyKind } from "../../snapshot/names.ts";
import type { SnapshotsReport } from "../../volume/layer_types.ts";
import { isSuperseded } from "../../wire/audit.ts";
import { originOf } from "../../wire/copy_origin.ts";
import type { SnapshotLabel } from "../../wire/snapshot_frames.ts";
import type { BackupRecord } from "./backup_record.ts";

/** What this node knows about one kind of copy of a volume. */
export interface CopyFacts {
  readonly store: SnapshotsReport | undefined;
  readonly record: BackupRecord;
}

/** Who renews a copy: the schedule on this node, the other node, or an administrator. */
export type Renewer = "self" | "peer" | "administrator";

/** Judges one kind of copy of one volume. */
export class CopyJudge {
  readonly #kind: CopyKind;
  /** The last period of doubt that the other node is known to have noticed. */
  #noticed: number | undefined;
  #isUnmatched = false;

  constructor(kind: CopyKind) {
    this.#kind = kind;
  }

  /** Whether the newest copy was made before a difference was found or repaired. */
  isSuspect({ store, record: { newest, newestAt } }: CopyFacts, renewer: Renewer): boolean {
    if (store === undefined) return false;
    const doubt = store.audit?.doubts.at(-1)?.to ?? -1;
    const hasNewBase = this.#bases(store).some(({ period }) => !isSuperseded(store.audit, period));
    if (hasNewBase || this.#noticed === undefined) this.#noticed = doubt;
    if (newestAt === undefined && !store.copied?.[this.#kind].length) return false;
    if (!isSuperseded(store.audit, newest && originOf(newest).period)) return false;
    if (renewer === "administrator") return !hasNewBase && store.sizeBytes > 0;
    // This node fills the gap until the other node has taken over, and its heartbeat has arrived.
    return renewer === "self" || this.#noticed < doubt;
  }

  /** Whether the newest copies of a set differ in their moment. `isIdle`: this node runs no copy. */
  isUnmatched(set: readonly CopyFacts[], isIdle: boolean): boolean {
    const moments = set.map(({ store }) => new Set(this.#bases(store).map(({ at }) => at)));
    if (moments.some(({ size }) => size === 0)) return this.#isUnmatched = false;
    const common = moments.reduce((one, other) => one.intersection(other));
    if (common.size === 0) return this.#isUnmatched = true;
    if (moments.every(({ size }) => size === 1)) return this.#isUnmatched = false;
    // A second snapshot belongs to a run that is in progress, or was killed, perhaps halfway.
    const copied = set.filter(({ record }) => record.newestAt === [...common].at(-1)).length;
    return this.#isUnmatched ||= isIdle && common.size > 1 && copied > 0 && copied < set.length;
  }

  #bases(store: SnapshotsReport | undefined): SnapshotLabel[] {
    return [...store?.snapshots ?? [], ...store?.peer?.snapshots ?? []]
      .filter(({ kind }) => kind === this.#kind);
  }
}
