/**
 * Runs the examinations of the Primary. Client requests, scrubs, snapshots and the Secondary all
 * report suspect blocks to it. An examination locks its chunk like a read, so a caller that waits
 * for the result must hold no lock itself.
 */
import { type ControlMessage, FrameKind } from "../../wire/link_frames.ts";
import { FLAG_COMPARE, FLAG_FUA } from "../../wire/replication.ts";
import { PEER, type VolumeContext } from "../context.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { CHUNK_BLOCKS } from "../disk/seals.ts";
import { type Op, OpKind, OpState, type OpTable, PeerState } from "../requests/operations.ts";
import type { Healing } from "../requests/write.ts";
import type { BufferHandle } from "../types.ts";
import { Examination, type PeerSteps, type Step, type Steps, type Subject } from "./examination.ts";
import type { Piece } from "./medium.ts";
import { type Choice, type Ruling, Weight } from "./rulings.ts";

const AT_ONCE = 4;
/** Further reports for which no caller waits are dropped. The next read or scrub repeats them. */
const MOST_QUEUED = 2048;
const NO_CHOICE: Choice = { side: () => null, weight: Weight.Setting };

/** What the healer needs from the rest of the volume. */
export interface HealerHost {
  /** The session that carries data, or 0. */
  session(): number;
  /** Whether this replica is Primary and has not begun to give up its operations. */
  isActive(): boolean;
  isPeerInSync(): boolean;
  sendAudit(): void;
  /** Starts an operation that no longer has to wait for overlapping ones. */
  unblocked(op: Op): void;
}

/** Receives the rulings of all blocks, or null if the examination was interrupted. */
export type Outcome = (rulings: readonly Ruling[] | null) => void;

interface Job extends Subject {
  readonly done: Outcome | undefined;
}

interface Running extends Job {
  session: number;
  /** The reply that the peer owes. */
  awaited: { kind: Reply; piece: Piece | undefined; next: (ok: boolean) => void } | null;
}

type Reply = FrameKind | "STAMPED";

export class Healer implements Healing {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #host: HealerHost;
  readonly #queue: Job[] = [];
  readonly #running = new Map<Op, Running>();
  #isStarting = false;

  constructor(context: VolumeContext, table: OpTable, host: HealerHost) {
    this.#context = context;
    this.#table = table;
    this.#host = host;
  }

  get isBusy(): boolean {
    return this.#queue.length + this.#running.size > 0;
  }

  /** Examines the chunks of the blocks from `first` to before `end`. `done` may be called at once. */
  examine(first: number, end: number, done?: Outcome, choice = NO_CHOICE): void {
    const { blocks: size } = this.#context.layout;
    let [left, all]: [number, Ruling[] | null] = [1, []];
    const collect: Outcome = (rulings) => {
      all = rulings && all && all.concat(rulings);
      if (--left === 0) done?.(all);
    };
    for (let at = first - first % CHUNK_BLOCKS; at < Math.min(end, size); at += CHUNK_BLOCKS) {
      if (!done && this.#queue.length >= MOST_QUEUED) break;
      if (!done && this.#queue.some((job) => job.first === at)) continue;
      const blocks = Math.min(CHUNK_BLOCKS, size - at);
      left++;
      this.#queue.push({ first: at, blocks, choice, isMidWrite: false, done: done && collect });
    }
    this.#startJobs();
    collect([]);
  }

  restore(block: number, done: (isUsable: boolean | null) => void): void {
    const outcome: Outcome = (rulings) => done(rulings && rulings.every((v) => "right" in v));
    const job = { first: block, blocks: 1, choice: NO_CHOICE, isMidWrite: true, done: outcome };
    this.#queue.unshift(job);
    this.#startJobs();
  }

  /** Ends the examinations whose session or disk will never answer, and starts waiting ones. */
  review(): void {
    if (!this.isBusy || !this.#host.isActive()) return;
    for (const [op, { awaited, session }] of [...this.#running]) {
      const isOver = awaited ? session !== this.#host.session() : this.#context.failure !== null;
      if (isOver && op.state === OpState.Running) this.#end(op, null);
    }
    this.#startJobs();
  }

  /** Begins an examination, once no overlapping write is in progress. */
  start(op: Op): void {
    const [job, session] = [this.#running.get(op)!, this.#host.session()];
    op.state = OpState.Running;
    job.session = session;
    // Nothing counts as lost while a member that is disconnected may have it.
    if (session === 0 && this.#context.others.length > 0) return this.#end(op, null);
    const peer = session === 0 ? null : this.#peerSteps(op, job);
    this.#resume(op, job, new Examination(this.#context, job, op.buffer, peer).run(), true);
  }

  /** Handles a reply of the peer. Returns false if it is unexpected. */
  replied(op: Op, kind: Reply, ok: boolean): boolean {
    const job = this.#running.get(op);
    if (job?.awaited?.kind !== kind || job.session !== this.#host.session()) return false;
    const { next } = job.awaited;
    job.awaited = null;
    op.peer = PeerState.Answered;
    next(ok);
    return true;
  }

  /** Handles DATA like any other reply, and frees its buffer. */
  data(op: Op, length: number, buffer: BufferHandle): boolean {
    const piece = this.#running.get(op)?.awaited?.piece;
    if (piece?.length === length) this.#context.io.copy(buffer, 0, op.buffer, piece.at, length);
    this.#context.io.release(buffer);
    return piece?.length === length && this.replied(op, FrameKind.Data, true);
  }

  /** Drops all work at the end of a demotion. No I/O may be outstanding. */
  abandon(): void {
    const jobs = [...this.#queue.splice(0), ...this.#running.values()];
    for (const { buffer } of this.#running.keys()) this.#context.io.release(buffer);
    this.#running.clear();
    for (const { done } of jobs) done?.(null);
  }

  #startJobs(): void {
    if (this.#isStarting || !this.#host.isActive()) return;
    this.#isStarting = true;
    for (let job = this.#nextJob(); job !== undefined; job = this.#nextJob()) {
      if (!this.#begin(job)) break;
    }
    this.#isStarting = false;
  }

  #nextJob(): Job | undefined {
    // The running examinations may all be waiting for the write that needs this one.
    if (this.#queue[0]?.isMidWrite) return this.#queue[0];
    if (this.#running.size >= AT_ONCE) return undefined;
    const taken = [...this.#running.values()].map(({ first }) => first);
    const isFree = ({ first }: Job) => !taken.includes(first);
    return this.#queue.find((job) => job.done && isFree(job)) ?? this.#queue.find(isFree);
  }

  #begin(job: Job): boolean {
    const buffer = this.#context.io.acquire(2 * CHUNK_BLOCKS * BLOCK_BYTES);
    if (buffer < 0) return false;
    const [offset, length] = [job.first * BLOCK_BYTES, job.blocks * BLOCK_BYTES];
    const op = this.#table.acquire(OpKind.Heal, -1, offset, length);
    if (op === null) throw new Error("no operation is left for an examination");
    op.buffer = buffer;
    // Its local I/O uses callbacks instead of the operation's tag.
    op.localDone = true;
    this.#queue.splice(this.#queue.indexOf(job), 1);
    this.#running.set(op, { ...job, session: 0, awaited: null });
    if (job.isMidWrite || this.#table.enter(op)) this.start(op);
    return true;
  }

  #resume(op: Op, job: Running, steps: Steps<Ruling[]>, ok: boolean): void {
    if (this.#running.get(op) !== job || !this.#host.isActive()) return;
    const isInterrupted = job.session !== this.#host.session() || this.#context.failure !== null;
    if (isInterrupted) return this.#end(op, null);
    const step = steps.next(ok);
    if (step.done) this.#end(op, step.value);
    else step.value((ok = true) => this.#resume(op, job, steps, ok));
  }

  #end(op: Op, rulings: readonly Ruling[] | null): void {
    const job = this.#running.get(op);
    if (job === undefined) return;
    this.#running.delete(op);
    this.#context.io.release(op.buffer);
    this.#table.leave(op, this.#host.unblocked);
    this.#table.free(op);
    job.done?.(rulings);
    this.#startJobs();
  }

  #peerSteps(op: Op, job: Running): PeerSteps {
    const [context, { session }, seq] = [this.#context, job, this.#table.seqOf(op)];
    const { io, header, bitmap: { stamps } } = context;
    const ask = (kind: Reply, send: () => void, piece?: Piece): Step => (next) => {
      job.awaited = { kind, piece, next };
      op.peer = PeerState.Sent;
      op.sentAt = context.running;
      send();
    };
    const frame = (kind: FrameKind, { offset, length }: Piece, flags: number) =>
      header.of(kind, session, seq, offset, length, flags);
    const stamp = (extent: number): ControlMessage => (
      { type: "STAMP", session, seq, extent, stamp: stamps.of(extent) }
    );
    return {
      read: (piece) => {
        const send = () => io.sendData(PEER, frame(FrameKind.Read, piece, FLAG_COMPARE));
        return ask(FrameKind.Data, send, piece);
      },
      rewrite: (piece, why) =>
        ask(FrameKind.Wrote, () => {
          io.sendData(PEER, frame(FrameKind.Write, piece, FLAG_FUA | why), op.buffer, piece.at);
        }),
      compareStamp: (extent) => ask("STAMPED", () => io.sendControl(PEER, stamp(extent))),
      sendAudit: this.#host.sendAudit,
      isInSync: this.#host.isPeerInSync,
    };
  }
}
