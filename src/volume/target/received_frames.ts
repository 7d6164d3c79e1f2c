/**
 * Tracks the Primary's frames while they are applied to the Secondary's disk, and the barriers that
 * wait until all earlier frames have been applied.
 */
import { decodeRuns, type Runs } from "../../wire/block_frames.ts";
import { FrameKind } from "../../wire/link_frames.ts";
import { type DataHeader, FLAG_FUA, FLAG_PARTIAL } from "../../wire/replication.ts";
import { EIO, EOPNOTSUPP, type VolumeContext } from "../context.ts";
import { BLOCK_BYTES, type Geometry } from "../disk/layout.ts";
import { makeTag, TagKind } from "../tags.ts";
import type { BufferHandle } from "../types.ts";
import type { LateErrors } from "./late_errors.ts";

/** The maximum number of frames being applied at once. A correct Primary stays far below it. */
const RECEIVED_MAX = 65_536;

/** A frame that is being applied to the disk. */
class Received {
  readonly index: number;
  link = 0;
  seq = 0;
  kind = FrameKind.Write;
  offset = 0;
  length = 0;
  buffer: BufferHandle = -1;
  fua = false;
  /** See `requests/partial_writes.ts`. */
  isRepeatable = false;
  flushing = false;
  ordinal = 0;
  /** The number of outstanding I/O requests. */
  left = 0;

  constructor(index: number) {
    this.index = index;
  }
}

/** A callback that runs once all frames up to `ordinal` have been applied. */
interface Barrier {
  readonly ordinal: number;
  left: number;
  readonly then: () => void;
}

/** The parts of the replication link that this module uses. */
export interface ReceivedHost {
  /** The number of the current connection. Frames of an earlier connection are not acknowledged. */
  readonly link: number;
  readonly lateErrors: LateErrors;
  /** Replies that a frame has met an unreadable block. */
  unreadable(seq: number): void;
  /** Acknowledges a frame that has been applied. */
  acknowledge(kind: FrameKind, seq: number, length: number): void;
}

/** Whether all runs lie within the volume. */
export function withinVolume(runs: Runs, layout: Geometry): boolean {
  return runs[runs.length - 2]! + runs[runs.length - 1]! <= layout.blocks;
}

export class ReceivedFrames {
  readonly #context: VolumeContext;
  readonly #host: ReceivedHost;
  readonly #received: Received[] = [];
  readonly #free: number[] = [];
  #ordinal = 0;
  #inFlight = 0;
  #barriers: Barrier[] = [];

  constructor(context: VolumeContext, host: ReceivedHost) {
    this.#context = context;
    this.#host = host;
  }

  /**
   * Starts applying a frame. Returns false if it is invalid, in which case the caller must free the
   * buffer.
   */
  handle(
    { kind, seq, offset, length, flags }: DataHeader,
    buffer: BufferHandle,
    head: Uint8Array,
  ): boolean {
    const { layout } = this.#context;
    const resync = kind === FrameKind.Resync;
    const data = kind === FrameKind.Write || resync;
    const ranged = data || kind === FrameKind.Trim || kind === FrameKind.Zero ||
      kind === FrameKind.ZeroAllocated;
    if (!ranged || data !== (buffer >= 0) || length <= 0 || this.#inFlight >= RECEIVED_MAX) {
      return false;
    }
    const runs = resync ? decodeRuns(head, offset, length) : null;
    const fits = resync
      ? runs !== null && withinVolume(runs, layout)
      : offset + length <= layout.size;
    if (!fits) return false;
    const received = this.#next();
    received.link = this.#host.link;
    received.seq = seq;
    received.kind = kind;
    received.offset = offset;
    received.length = length;
    received.buffer = buffer;
    received.fua = (flags & FLAG_FUA) !== 0;
    received.isRepeatable = (flags & FLAG_PARTIAL) !== 0;
    received.flushing = false;
    received.ordinal = ++this.#ordinal;
    this.#inFlight++;
    this.#begin(received, runs);
    return true;
  }

  /** Handles the completion of one I/O request of a frame. */
  done(index: number, errno: number): void {
    const received = this.#received[index]!;
    const { io } = this.#context;
    const tag = makeTag(TagKind.Received, index);
    if (errno === EOPNOTSUPP && received.kind === FrameKind.Trim && !received.flushing) {
      this.#context.dataIoBegan();
      io.zero(tag, received.offset, received.length, false);
      return;
    }
    if (errno === 0 && received.fua && received.buffer < 0 && !received.flushing) {
      received.flushing = true;
      this.#context.dataIoBegan();
      io.flush(tag);
      return;
    }
    received.left--;
    if (received.left === 0) this.#finish(received);
    if (errno === EIO && received.isRepeatable && !received.flushing) {
      const { offset } = received;
      const text = `${this.#context.node} cannot write a part of the block at offset ${offset}`;
      this.#context.readFailed(text, { offset, errno });
    } else if (errno !== 0) {
      const range = `${received.length} replicated bytes at offset ${received.offset}`;
      this.#context.fail(`writing ${range} failed`, errno);
      return;
    }
    // Acknowledge only after the frame's last write, and only if none of its other writes has
    // failed.
    if (received.left > 0 || received.link !== this.#host.link) return;
    if (this.#context.failure !== null) return;
    this.#inFlight--;
    if (errno !== 0) this.#host.unreadable(received.seq);
    else this.#host.acknowledge(received.kind, received.seq, received.length);
    this.#pass(received.ordinal);
  }

  /**
   * Drops the barriers at the end of a session. Outstanding I/O completes without being
   * acknowledged.
   */
  abandon(): void {
    this.#inFlight = 0;
    this.#barriers = [];
  }

  /** Calls `then` when all frames received so far in this session have been written to the disk. */
  barrier(then: () => void): void {
    if (this.#inFlight === 0) then();
    else this.#barriers.push({ ordinal: this.#ordinal, left: this.#inFlight, then });
  }

  #next(): Received {
    const index = this.#free.pop();
    if (index !== undefined) return this.#received[index]!;
    const received = new Received(this.#received.length);
    this.#received.push(received);
    return received;
  }

  #begin(received: Received, runs: Runs | null): void {
    const { io } = this.#context;
    const { kind, offset, length, buffer, fua } = received;
    const tag = makeTag(TagKind.Received, received.index);
    if (runs === null) {
      received.left = 1;
      this.#changing(offset, length);
      if (kind === FrameKind.Write) io.write(tag, offset, length, buffer, 0, fua);
      else if (kind === FrameKind.Trim) io.discard(tag, offset, length);
      else io.zero(tag, offset, length, kind === FrameKind.ZeroAllocated);
      return;
    }
    received.left = runs.length / 2;
    let at = 0;
    for (let i = 0; i < runs.length; i += 2) {
      const bytes = runs[i + 1]! * BLOCK_BYTES;
      this.#changing(runs[i]! * BLOCK_BYTES, bytes);
      io.write(tag, runs[i]! * BLOCK_BYTES, bytes, buffer, at, false);
      at += bytes;
    }
  }

  #changing(offset: number, length: number): void {
    this.#context.bitmap.stamps.remove(offset, length);
    this.#host.lateErrors.forget(offset, length);
    this.#context.dataIoBegan();
  }

  #finish(received: Received): void {
    if (received.buffer >= 0) this.#context.io.release(received.buffer);
    received.buffer = -1;
    this.#free.push(received.index);
  }

  #pass(ordinal: number): void {
    if (this.#barriers.length === 0) return;
    const passed: Barrier[] = [];
    for (const barrier of this.#barriers) {
      if (ordinal > barrier.ordinal) continue;
      barrier.left--;
      if (barrier.left === 0) passed.push(barrier);
    }
    if (passed.length === 0) return;
    this.#barriers = this.#barriers.filter((one) => one.left > 0);
    for (const barrier of passed) barrier.then();
  }
}
