/** Holds the resync and the verification of a volume, which never run at the same time. */
import type { FrameKind } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import { type Op, OpKind, OpState, type OpTable } from "../requests/operations.ts";
import { Resync, type ResyncHost } from "./resync.ts";
import { Verify, type VerifyHost } from "./verify.ts";

/** The parts of the replication link that the resync and the verification use. */
export type WalksHost = ResyncHost & VerifyHost;

/** Dispatches events to the resync or the verification. See `BlockWalk` for the methods. */
export class Walks {
  readonly resync: Resync;
  readonly verify: Verify;
  readonly healer: WalksHost["healer"];

  constructor(context: VolumeContext, table: OpTable, host: WalksHost) {
    this.healer = host.healer;
    this.resync = new Resync(context, table, context.pace, host);
    this.verify = new Verify(context, table, context.pace, host);
  }

  /** The number of batches and checkpoints in progress. */
  get inFlight(): number {
    return this.resync.inFlight + Number(this.resync.isFlushing) + this.verify.inFlight;
  }

  get stalledFor(): number {
    return Math.max(this.resync.stalledFor, this.verify.stalledFor);
  }

  tick(): void {
    this.resync.tick();
    this.verify.tick();
  }

  bufferFree(): void {
    this.resync.bufferFree();
    this.verify.bufferFree();
    this.healer.review();
  }

  start(op: Op): void {
    if (op.kind === OpKind.Verify) this.verify.start(op);
    else this.resync.start(op);
  }

  localDone(op: Op, errno: number): void {
    if (op.kind === OpKind.Verify) this.verify.localDone(op, errno);
    else this.resync.localDone(op, errno);
  }

  /** Handles the peer's reply for a batch. Returns false if the reply violates the protocol. */
  acknowledged(op: Op, kind: FrameKind, head: Uint8Array): boolean {
    if (op.kind === OpKind.Verify) return this.verify.acknowledged(op, kind, head);
    return this.resync.acknowledged(op, kind, head);
  }

  /** Ends an operation whose session has been lost. */
  lost(op: Op): void {
    if (op.state !== OpState.Running) return;
    if (op.kind === OpKind.Verify) this.verify.lost(op);
    else this.resync.lost(op);
  }

  stop(): void {
    this.resync.stop();
    this.verify.stop();
  }

  abandon(): void {
    this.resync.abandon();
    this.verify.abandon();
    this.healer.abandon();
  }
}

/** Whether an operation belongs to a resync or a verification. */
export function isWalk(op: Op): boolean {
  return op.kind === OpKind.Resync || op.kind === OpKind.Verify || op.kind === OpKind.Checkpoint;
}
