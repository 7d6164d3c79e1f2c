/**
 * A diskless Primary, which continues to serve from its peer's disk after its own has failed.
 *
 * Nothing is acknowledged during the transition. DETACH tells the peer, a member of the in-sync
 * set, to mark all blocks durably as dirty for this replica, because missed writes are not tracked
 * individually. Only after DETACHED may the peer receive writes that the local activity log does
 * not list. This replica then asks to leave the in-sync set, because its disk may work again after
 * a restart and must not appear up to date. It resumes serving once that change is known to be
 * chosen *and* the peer has answered another DETACH. The peer may have lost acknowledged writes in
 * a power failure meanwhile, and no other replica covers them any longer.
 */

import { Detach, PEER, type VolumeContext } from "../context.ts";
import type { ActivityLog } from "../requests/activity_log.ts";
import type { Requests } from "../requests/client_queue.ts";
import type { FlushPath } from "../requests/flush.ts";
import { OpState, type OpTable } from "../requests/operations.ts";
import type { ReadPath } from "../requests/read.ts";
import type { WritePath } from "../requests/write.ts";

/** The parts of the replication link that detaching a disk uses. */
export interface DetachLink {
  /** Whether the peer is connected and in sync, so that it can replace the local disk. */
  readonly isPeerInSync: boolean;
  /** Whether data frames may be sent in the current session. */
  readonly streaming: boolean;
  /** Whether a session is open or was lost only recently. */
  readonly wasRecentlyUp: boolean;
  /** Sends DETACH in the current session. */
  sendDetach(): void;
  /** Continues all waiting operations that can now proceed. */
  progressAll(): void;
}

/** The components that detaching a disk affects. */
export interface DetachParts {
  readonly table: OpTable;
  readonly log: ActivityLog;
  readonly requests: Requests;
  readonly reads: ReadPath;
  readonly writes: WritePath;
  readonly flushes: FlushPath;
}

/** Switches a Primary from its failed disk to the disk of its peer. */
export class Detachment {
  readonly #context: VolumeContext;
  readonly #link: DetachLink;
  readonly #parts: DetachParts;
  #askedAt = 0;
  /** The number of unanswered DETACH messages in this session. */
  #unanswered = 0;
  /** Whether the last DETACH was sent after this replica was known to have left the in-sync set. */
  #confirming = false;
  #wasRecentlyUp = true;

  constructor(context: VolumeContext, link: DetachLink, parts: DetachParts) {
    this.#context = context;
    this.#link = link;
    this.#parts = parts;
  }

  /**
   * Handles a failure of the Primary's disk. Detaches it if `on_io_error` allows that and the peer
   * is in sync. Otherwise the group must fail over.
   */
  begin(): void {
    const context = this.#context;
    const { init, failure } = context;
    const known = { policy: init.onIoError };
    if (init.onIoError !== "detach" || !this.#link.isPeerInSync) {
      const why = init.onIoError === "detach"
        ? "no other replica is connected and in sync"
        : 'on_io_error is "hand-over"';
      const text = `the group must fail over, because the disk of ${init.node} failed and ${why}`;
      context.logEvent("error", "hand-over", text, known);
      return;
    }
    context.detach = Detach.Asked;
    context.detachFailed = false;
    context.logEvent(
      "warning",
      "detach",
      `${init.node} is detaching its failed disk and will serve the volume from the disk of ` +
        `${init.peers[PEER]}: ${failure}`,
      known,
    );
    this.#parts.log.abandon();
    this.#unanswered = 0;
    this.#sendDetach();
  }

  /**
   * Repeats DETACH after a reconnection, and returns true, if the peer still has all acknowledged
   * writes. It may not: under protocol A, writes can be lost with the session, and a new storage
   * incarnation means that unflushed writes were lost. A later FLUSH could not cover those writes,
   * so the loss is logged and the group must fail over.
   */
  resume(storageKept: boolean): boolean {
    const context = this.#context;
    const { bitmap, init } = context;
    if (bitmap.count === 0 && storageKept) {
      this.#unanswered = 0;
      this.#sendDetach();
      return true;
    }
    if (context.detachFailed) return false;
    context.detachFailed = true;
    context.changed = true;
    const peer = init.peers[PEER]!;
    const what = bitmap.count > 0
      ? `${bitmap.count} of the blocks that were acknowledged before replication`
      : "the writes that were in its cache when its power or its disk failed";
    const text = `the group must fail over, because the disk of ${init.node} failed and ${peer} ` +
      `is missing ${what}`;
    context.logEvent("error", "hand-over", text, { peer, dirtyBlocks: bitmap.count });
    return false;
  }

  /**
   * Handles DETACHED, by which the peer confirms that it has marked all blocks dirty. This is
   * repeated after each reconnection.
   */
  handleDetached(): void {
    const context = this.#context;
    this.#unanswered = Math.max(0, this.#unanswered - 1);
    if (context.detach === Detach.Asked) {
      context.detach = Detach.Agreed;
      this.#requestRemoval();
    }
    for (const op of this.#parts.table.ops) {
      if (op.state === OpState.Log) this.#parts.writes.logged(op);
    }
    this.recordChanged();
  }

  /** Advances the detachment after a change of the in-sync set or a DETACHED reply. */
  recordChanged(): void {
    const context = this.#context;
    if (context.detach === Detach.Agreed && this.#isOut && !this.#confirming) {
      if (this.#link.streaming) this.#sendDetach();
    } else if (context.detach === Detach.Agreed && this.#confirming && this.#unanswered === 0) {
      context.detach = Detach.Done;
      context.changed = true;
      const text = `${context.node} is Diskless and serves from the disk of ${context.peerNode}`;
      context.logEvent("warning", "detached", text, {
        peer: context.init.peers[PEER]!,
        epoch: context.epoch,
      });
      this.#parts.requests.updateFrozen();
    }
    this.#link.progressAll();
  }

  /** Repeats an unanswered request to leave the in-sync set. */
  tick(): void {
    const { detach, now, init } = this.#context;
    if (detach === Detach.Agreed && now - this.#askedAt > init.timeout) this.#requestRemoval();
    // Report a lasting loss of the connection, so that the group fails over to the node that has
    // the data.
    if (detach === Detach.No || this.#link.wasRecentlyUp === this.#wasRecentlyUp) return;
    this.#wasRecentlyUp = this.#link.wasRecentlyUp;
    this.#context.changed = true;
  }

  get #isOut(): boolean {
    return !this.#context.upToDate.includes(this.#context.replicaId);
  }

  #sendDetach(): void {
    this.#unanswered++;
    this.#confirming = this.#isOut;
    this.#link.sendDetach();
  }

  #requestRemoval(): void {
    const { io, now, epoch, replicaId, failure, version } = this.#context;
    this.#askedAt = now;
    const reason = `the disk of ${this.#context.node} has failed: ${failure}`;
    io.sendToCluster({ type: "shrink", epoch, replicaId, reason, version });
  }
}
