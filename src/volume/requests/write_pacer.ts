/**
 * Keeps clients from running ahead of the disks while the peer is connected. When they have written
 * a portion (see `throttle/backlog.ts`), both disks are flushed. When they have written another one
 * during that flush, further writes wait for its end.
 *
 * No guarantee depends on these flushes, and the activity log is not told of them.
 */
import type { VolumeContext } from "../context.ts";
import { type Op, type OpTable, PeerState } from "./operations.ts";

/** The parts of the volume that the pacer uses. */
export interface PacerHost {
  readonly link: { readonly streaming: boolean; readonly syncing: boolean };
  /** Starts a flush of the local disk and the connected peer. */
  flush(): void;
  /** Submits a write that has waited. */
  submit(op: Op): void;
}

export class WritePacer {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #host: PacerHost;
  /** The waiting writes in order of arrival. Their extents are already in the activity log. */
  readonly #waiting: Op[] = [];

  constructor(context: VolumeContext, table: OpTable, host: PacerHost) {
    this.#context = context;
    this.#table = table;
    this.#host = host;
  }

  /** Returns true if a write must wait. It is then submitted later. */
  delays(op: Op): boolean {
    if (this.#context.failure !== null) return false;
    if (this.#waiting.length === 0 && this.#makeRoom()) return false;
    this.#waiting.push(op);
    return true;
  }

  /** Notices finished flushes. Returns true if there was one, so that a resync may continue. */
  endFlushes(): boolean {
    const { backlog, running, init } = this.#context;
    return backlog.isFlushing && backlog.endFlushes(running, init.timeout, this.#hasFinished);
  }

  /** Submits the waiting writes for which there is room. */
  release(): void {
    // After a disk failure, `Detachment` continues these writes, or a forced demotion fails them.
    if (this.#context.failure !== null) return this.abandon();
    while (this.#waiting.length > 0 && this.#makeRoom()) this.#host.submit(this.#waiting.shift()!);
  }

  /** Forgets the waiting writes. */
  abandon(): void {
    this.#waiting.length = 0;
  }

  readonly #hasFinished = (seq: number): boolean => {
    const op = this.#table.bySeq(seq);
    return op === null || op.localDone && op.peer !== PeerState.Sent;
  };

  /** Starts a flush if one is due, and returns whether another write may be submitted. */
  #makeRoom(): boolean {
    const { backlog } = this.#context;
    const { link } = this.#host;
    if (!link.streaming || !backlog.isFullForClients(link.syncing)) return true;
    if (backlog.isFlushing) return false;
    this.#host.flush();
    return true;
  }
}
