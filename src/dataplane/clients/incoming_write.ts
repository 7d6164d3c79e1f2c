/**
 * Receives the data of a client's WRITE, either into one buffer or in parts through the client's
 * own memory. The volume writes each part as soon as it is complete, and replies after the last.
 */
import {
  NBD_ERROR,
  type NbdError,
  nbdError,
  type NbdRequest,
  type NbdTarget,
} from "../../nbd/mod.ts";
import type { RequestKind } from "../../volume/types.ts";
import { NEVER } from "./client_memory.ts";
import type { ConnectionHost } from "./connection_host.ts";
import { partOf, type RequestOwner, type RequestSlot, SlotState } from "./requests.ts";

/** The parts of the connection that an incoming WRITE uses. */
export interface WriteHost extends RequestOwner {
  /**
   * Records that the pending request has found no buffer. Returns true if it has now been failed,
   * because it has timed out or waiting is pointless.
   */
  waits(kind: RequestKind, isHopeless: boolean): boolean;
  /** Frees a request slot and its buffer. */
  release(slot: RequestSlot): void;
}

/** Tracks the one WRITE of a connection whose data is currently being received. */
export class IncomingWrite {
  readonly #server: ConnectionHost;
  readonly #host: WriteHost;
  /** The slot of the WRITE that is being received. Null if there is none or if it has failed. */
  #slot: RequestSlot | null = null;
  /**
   * The error of a failed part, which is reported after the client has sent the rest of the data.
   */
  failure: NbdError = NBD_ERROR.OK;

  constructor(server: ConnectionHost, host: WriteHost) {
    this.#server = server;
    this.#host = host;
  }

  /** Whether the data for this slot is still being received. */
  has(slot: RequestSlot): boolean {
    return slot === this.#slot;
  }

  /** The length of the first part of a WRITE, which may be all of it. */
  firstPart({ offset, length }: NbdRequest): number {
    const { memory } = this.#server;
    const isWhole = length <= memory.own || memory.shouldBorrow(this.#host, length);
    return isWhole ? length : partOf(offset, length, memory.own);
  }

  /** Directs the next `part` bytes from the client into the slot's buffer. */
  receive(slot: RequestSlot, part: number, target: NbdTarget): void {
    const { pool } = this.#server;
    slot.part = part;
    slot.state = SlotState.Receiving;
    this.#slot = slot;
    this.failure = NBD_ERROR.OK;
    target.slot = slot.index;
    target.buffer = pool.slab.bytes;
    target.at = pool.offset(slot.buffer);
    target.length = slot.part;
  }

  /**
   * Provides a buffer for the next part. Returns false if the part must wait or the WRITE has
   * failed.
   */
  receiveNext(target: NbdTarget): boolean {
    const slot = this.#slot;
    // The volume may still be writing the previous part.
    if (slot?.state !== SlotState.Receiving) return false;
    const buffer = this.#server.memory.acquire(slot, slot.kind, slot.part);
    if (buffer < 0) {
      if (this.#host.waits(slot.kind, buffer === NEVER)) this.#host.release(slot);
      return false;
    }
    slot.buffer = buffer;
    this.receive(slot, slot.part, target);
    return true;
  }

  /** Stops tracking a slot whose data is complete or that is being freed. */
  end(slot: RequestSlot): void {
    if (slot === this.#slot) this.#slot = null;
  }

  /** Fails the WRITE, although the client may still be sending its data. */
  fail(error: NbdError): void {
    this.#slot = null;
    this.failure = error;
  }

  /**
   * Handles the volume's answer for one part. The next part gets a new buffer, because this one may
   * still be being sent to the peer.
   */
  partWritten(slot: RequestSlot, errno: number): void {
    const { memory, stats } = this.#server;
    this.#server.schedule(this.#host);
    if (errno === 0) {
      memory.release(slot);
      slot.nextPart(memory.own);
      slot.state = SlotState.Receiving;
      return;
    }
    stats.answered(slot.kind, slot.since, slot.length, true);
    this.fail(nbdError(errno, slot.flags));
    this.#host.release(slot);
  }

  /**
   * Frees the slot after the client has disconnected, unless the volume is still writing a part.
   */
  abandon(): void {
    const slot = this.#slot;
    if (slot?.state === SlotState.Receiving) this.#host.release(slot);
  }
}
