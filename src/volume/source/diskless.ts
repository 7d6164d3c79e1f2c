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

/** The link, as far as a detachment needs it. */
export interface DetachLink {
  /** The peer holds everything, is connected, and understands DETACH. */
  readonly holdsAll: boolean;
  /** A session is open for data frames. */
  readonly streaming: boolean;
  /** A session stands, or was lost a moment ago. */
  readonly hopeful: boolean;
  /** Sends DETACH in the present session. */
  sayDetach(): void;
  /** Whatever waited goes on if it may. */
  progressAll(): void;
}

/** What a detachment takes over. */
export interface DetachParts {
  readonly table: OpTable;
  readonly log: ActivityLog;
  readonly requests: Requests;
  readonly reads: ReadPath;
  readonly writes: WritePath;
  readonly flushes: FlushPath;
}

/** How a Primary parts with its own failed disk, and goes on through its peer's. */
export class Detachment {
  readonly #context: VolumeContext;
  readonly #link: DetachLink;
  readonly #parts: DetachParts;
  #askedAt = 0;
  /** DETACH frames of this session that are not answered. */
  #unanswered = 0;
  /** The last of them left after this replica was known to be out of the in-sync set. */
  #confirming = false;
  #wasHopeful = true;

  /** Of one volume. */
  constructor(context: VolumeContext, link: DetachLink, parts: DetachParts) {
    this.#context = context;
    this.#link = link;
    this.#parts = parts;
  }

  /** The disk of a Primary has failed: detaches if it shall and can, else the group must move. */
  begin(): void {
    const context = this.#context;
    const { init, failure } = context;
    const known = { policy: init.onIoError };
    if (init.onIoError !== "detach" || !this.#link.holdsAll) {
      const why = init.onIoError === "detach"
        ? "no other replica is connected and in sync"
        : 'on_io_error is "hand-over"';
      const text = `the group must fail over, because the disk of ${init.node} failed and ${why}`;
      context.note("error", "hand-over", text, known);
      return;
    }
    context.detach = Detach.Asked;
    context.detachFailed = false;
    context.note(
      "warning",
      "detach",
      `${init.node} is detaching its failed disk and will serve the volume from the disk of ` +
        `${init.peers[PEER]}: ${failure}`,
      known,
    );
    this.#parts.log.abandon();
    this.#unanswered = 0;
    this.#say();
  }

  /**
   * Says DETACH to a peer that was met again, if it holds all that was answered. Protocol A answers
   * before the peer has a write, and what a lost session took with it is only on the failed disk; a
   * peer whose storage changed lost what it had not flushed. Nothing may pass for flushed then, so
   * nothing is served on; a takeover goes without it, and that is said.
   */
  resume(storageKept: boolean): boolean {
    const context = this.#context;
    const { bitmap, init } = context;
    if (bitmap.count === 0 && storageKept) {
      this.#unanswered = 0;
      this.#say();
      return true;
    }
    if (context.detachFailed) return false;
    context.detachFailed = true;
    context.changed = true;
    const peer = init.peers[PEER]!;
    const what = bitmap.count > 0
      ? `${bitmap.count} of the blocks that were acknowledged before replication`
      : "the writes that were in its cache when it lost power";
    const text = `the group must fail over, because the disk of ${init.node} failed and ${peer} ` +
      `is missing ${what}`;
    context.note("error", "hand-over", text, { peer, dirtyBlocks: bitmap.count });
    return false;
  }

  /** DETACHED: the peer takes all blocks as dirty about us. Also after a reconnect. */
  agreed(): void {
    const context = this.#context;
    this.#unanswered = Math.max(0, this.#unanswered - 1);
    if (context.detach === Detach.Asked) {
      context.detach = Detach.Agreed;
      this.#ask();
    }
    for (const op of this.#parts.table.ops) {
      if (op.state === OpState.Log) this.#parts.writes.logged(op);
    }
    this.recordChanged();
  }

  /** The in-sync set has changed, or something that was waited for has come. */
  recordChanged(): void {
    const context = this.#context;
    if (context.detach === Detach.Agreed && this.#isOut && !this.#confirming) {
      if (this.#link.streaming) this.#say();
    } else if (context.detach === Detach.Agreed && this.#confirming && this.#unanswered === 0) {
      context.detach = Detach.Done;
      context.changed = true;
      const text = `${context.node} is Diskless and serves from the disk of ${context.peerNode}`;
      context.note("warning", "detached", text, {
        peer: context.init.peers[PEER]!,
        epoch: context.epoch,
      });
      this.#parts.requests.review();
    }
    this.#link.progressAll();
  }

  /** Time passed. */
  tick(): void {
    const { detach, now, init } = this.#context;
    if (detach === Detach.Agreed && now - this.#askedAt > init.timeout) this.#ask();
    // The report tells of it, and the group then goes to where the data are.
    if (detach === Detach.No || this.#link.hopeful === this.#wasHopeful) return;
    this.#wasHopeful = this.#link.hopeful;
    this.#context.changed = true;
  }

  get #isOut(): boolean {
    return !this.#context.upToDate.includes(this.#context.replicaId);
  }

  #say(): void {
    this.#unanswered++;
    this.#confirming = this.#isOut;
    this.#link.sayDetach();
  }

  #ask(): void {
    const { io, now, epoch, replicaId, failure, version } = this.#context;
    this.#askedAt = now;
    const reason = `the disk of ${this.#context.node} has failed: ${failure}`;
    io.ask({ type: "shrink", epoch, replicaId, reason, version });
  }
}
