/**
 * Decides when the Primary pings its peer, and when it gives a session up.
 *
 * A slow peer is not a dead one. The timeout of an unanswered frame therefore counts from the peer's
 * last progress: an answer to an older frame, or a change of the counter of disk work in its PONGs.
 * A dead peer is not a slow one either, so a silent session ends early if the heartbeats have stopped
 * too. A frame may only be waiting for the peer's disk, so a PING soon follows it and tests the link.
 *
 * All times are milliseconds of the running time.
 */
import { formatSeconds } from "../../base/format.ts";
import { Detach, type VolumeContext } from "../context.ts";
import { OpKind, OpState, type OpTable, PeerState } from "../requests/operations.ts";
import type { PeerDown } from "../types.ts";

/** A PING is sent if nothing else has been sent for the timeout divided by this number. */
export const PINGS_PER_TIMEOUT = 4;
/** A frame is overdue after the timeout divided by this number, and PINGs then have that interval. */
const OVERDUE_PER_TIMEOUT = 8;
/** The number of checks for unacknowledged frames per timeout. Each check scans all operations. */
const CHECKS_PER_TIMEOUT = 16;
/** A request counts as waiting after this long. It is a fraction of the shortest `patience`. */
const WAITING_MS = 100;
/**
 * The longest wait for the peer after the local disk has finished, as a time and in timeouts. The
 * counter includes the work of other programs, so one request can hang although the counter grows.
 */
const MAX_LAG = { ms: 30_000, timeouts: 3 } as const;

export class LinkWatch {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  #receivedAt = 0;
  #sentAt = 0;
  /** Since when the peer has sent nothing although it owes an answer, or Infinity. */
  #askedAt = Infinity;
  #pingedAt = 0;
  /** When the operations were last scanned for frames that a PING must follow. */
  #scannedAt = 0;
  #checkedAt = 0;
  /** When the oldest unanswered frames were sent, and their number, at the last check. */
  #oldestAt = Infinity;
  #oldestFrames = 0;
  /** The last check at which the local disk was still working on one of those frames. */
  #localWorkAt = 0;
  /** The peer has made progress since this time, while a frame was overdue. */
  #progressAt = -Infinity;
  /** The counter of the last PONG, and when it arrived. */
  #diskWork: number | undefined;
  #diskWorkAt = 0;
  /** The cluster's last report, and when it expires. */
  #down = { until: 0, patience: 0, isEarly: false };

  constructor(context: VolumeContext, table: OpTable) {
    this.#context = context;
    this.#table = table;
  }

  /** Whether the cluster has recently reported the peer's node as silent or down. */
  get isPeerDown(): boolean {
    return this.#context.running < this.#down.until;
  }

  /** The time since the peer last made progress on an overdue frame. */
  get withoutProgressFor(): number {
    return this.#context.running - this.#progressAt;
  }

  /** Forgets the previous connection. */
  begin(): void {
    this.received();
    this.#oldestAt = Infinity;
    this.#progressAt = -Infinity;
    this.#diskWork = undefined;
  }

  received(): void {
    this.#receivedAt = this.#context.running;
    this.#askedAt = Infinity;
  }

  sent(needsAnswer: boolean): void {
    this.#sentAt = this.#context.running;
    if (needsAnswer && this.#askedAt === Infinity) this.#askedAt = this.#sentAt;
  }

  /** Handles the counter of a PONG. */
  ponged(diskWork: number | undefined): void {
    if (this.#diskWork !== undefined && diskWork !== this.#diskWork) {
      this.#progressed(this.#diskWorkAt);
    }
    this.#diskWork = diskWork;
    this.#diskWorkAt = this.#context.running;
  }

  /** Handles the cluster's report that the peer's node is silent or down. It is repeated while it holds. */
  peerDown({ patience, isEarly }: PeerDown): void {
    this.#down = { until: this.#context.running + 2 * patience, patience, isEarly };
  }

  /** Returns true if a PING must be sent now. */
  takePing(): boolean {
    const { running, init: { timeout } } = this.#context;
    const isDue = this.#noticeSilence() || running - this.#sentAt > timeout / PINGS_PER_TIMEOUT ||
      (this.#isOverdue || this.isPeerDown) &&
        running - this.#pingedAt > timeout / OVERDUE_PER_TIMEOUT;
    if (!isDue) return false;
    this.#pingedAt = running;
    this.sent(true);
    return true;
  }

  /** Returns the reason to close a connection on which nothing arrives, or null. */
  silence(isStreaming: boolean): string | null {
    const { running, init: { timeout }, detach, peerNode } = this.#context;
    if (running - this.#receivedAt > timeout) {
      return `no response for ${timeout / 1000} s (timeout)`;
    }
    // A diskless Primary cannot continue without its peer, so it would gain nothing.
    if (!isStreaming || !this.isPeerDown || detach !== Detach.No) return null;
    const { patience, isEarly } = this.#down;
    if (running - this.#askedAt < patience) return null;
    if (!isEarly) return `${peerNode} is down, and does not respond on the replication link`;
    return this.#isClientWaiting
      ? `${peerNode} has not responded on any link for ${
        formatSeconds(patience)
      }, and a client is waiting`
      : null;
  }

  /** Returns the reason to close a session because the link or the peer's disk hangs, or null. */
  overdueFrame(): string | null {
    const { now, running, others, detach, init: { timeout, diskTimeout } } = this.#context;
    if (running - this.#checkedAt < timeout / CHECKS_PER_TIMEOUT) return null;
    this.#findOldest();
    const lag = running - Math.max(this.#oldestAt, this.#localWorkAt);
    const maxLag = Math.max(MAX_LAG.ms, MAX_LAG.timeouts * timeout);
    const lags = lag > maxLag && detach === Detach.No;
    const waited = lags ? lag : running - Math.max(this.#oldestAt, this.#progressAt);
    if (waited <= timeout) return null;
    // Retrying a bad sector can take many seconds without progress, and some disks show none during a
    // flush. That matters only if a client waits. A client's FLUSH waits for the resync of a member.
    const slow = [OpKind.Verify, OpKind.Heal];
    if (others.length === 0) slow.push(OpKind.Checkpoint);
    if (waited < diskTimeout && this.#table.awaitsOnly(slow, running - timeout, now - timeout)) {
      return null;
    }
    return lags
      ? `a request was not acknowledged for ${Math.round(lag / 1000)} s, although the disk is busy`
      : `a request was not acknowledged for ${timeout / 1000} s (timeout)`;
  }

  get #isOverdue(): boolean {
    const { running, init } = this.#context;
    return running - this.#oldestAt > init.timeout / OVERDUE_PER_TIMEOUT;
  }

  get #isClientWaiting(): boolean {
    const since = this.#context.now - WAITING_MS;
    return this.#table.ops.some(({ state, isClientKind, answered, startedAt }) =>
      state !== OpState.Free && isClientKind && !answered && startedAt <= since
    );
  }

  /** Returns true if the peer has gone quiet with frames unanswered, and no PING has followed them. */
  #noticeSilence(): boolean {
    const { running } = this.#context;
    const isPinged = this.#pingedAt > this.#receivedAt;
    const quietFor = running - Math.max(this.#receivedAt, this.#scannedAt);
    if (isPinged || quietFor < WAITING_MS) return false;
    this.#scannedAt = running;
    const since = Math.max(this.#table.unansweredSince(), this.#receivedAt);
    this.#askedAt = Math.min(this.#askedAt, since);
    return running - since >= WAITING_MS;
  }

  #findOldest(): void {
    const sentAt = this.#table.unansweredSince();
    let frames = 0;
    for (const op of sentAt < Infinity ? this.#table.ops : []) {
      if (op.state !== OpState.Running || op.peer !== PeerState.Sent || op.sentAt > sentAt) {
        continue;
      }
      frames += op.frames;
      if (!op.localDone) this.#localWorkAt = this.#context.running;
    }
    if (sentAt > this.#oldestAt || frames < this.#oldestFrames) this.#progressed(this.#checkedAt);
    this.#oldestAt = sentAt;
    this.#oldestFrames = frames;
    this.#checkedAt = this.#context.running;
  }

  /** Records progress after `since`, and keeps the waiting requests of clients from timing out. */
  #progressed(since: number): void {
    if (!this.#isOverdue) return;
    this.#progressAt = Math.max(this.#progressAt, since);
    for (const op of this.#table.ops) {
      if (op.state === OpState.Free || !op.isClientKind || op.answered) continue;
      if (op.request >= 0) this.#context.io.began?.(op.request);
    }
  }
}
