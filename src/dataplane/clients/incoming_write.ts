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

/** What it has of the connection, and tells it. */
export interface WriteHost extends RequestOwner {
  /** The request on offer finds no buffer; true: it has waited for so long that it is refused. */
  waits(kind: RequestKind, inVain: boolean): boolean;
  /** The place is needed no more. */
  release(slot: RequestSlot): void;
}

/** Follows the data of one WRITE after the other. */
export class IncomingWrite {
  readonly #server: ConnectionHost;
  readonly #host: WriteHost;
  /** Its place, until all data have come; null: none is under way, or it has failed. */
  #slot: RequestSlot | null = null;
  /** What stood against a part: the answer when the client has sent all data. */
  failure: NbdError = NBD_ERROR.OK;

  constructor(server: ConnectionHost, host: WriteHost) {
    this.#server = server;
    this.#host = host;
  }

  /** Whether the client has not sent all data of this one. */
  has(slot: RequestSlot): boolean {
    return slot === this.#slot;
  }

  /** How much of a request is received first. */
  firstPart({ offset, length }: NbdRequest): number {
    const { memory } = this.#server;
    const isWhole = length <= memory.own || memory.lends(this.#host, length);
    return isWhole ? length : partOf(offset, length, memory.own);
  }

  /** The part under way comes into the buffer of its place. */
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

  /** Where the next part goes; false: nowhere, or not yet. */
  receiveNext(target: NbdTarget): boolean {
    const slot = this.#slot;
    // The volume may still have the part before.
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

  /** All that was to come has come, or the place is given up. */
  end(slot: RequestSlot): void {
    if (slot === this.#slot) this.#slot = null;
  }

  /** The WRITE has failed; the client may still be sending. */
  fail(error: NbdError): void {
    this.#slot = null;
    this.failure = error;
  }

  /** The volume has had a part. The next one gets another buffer: the replica may still need this one. */
  partWritten(slot: RequestSlot, errno: number): void {
    const { memory, stats } = this.#server;
    this.#server.touch(this.#host);
    if (errno === 0) {
      memory.release(slot);
      slot.goOn(memory.own);
      slot.state = SlotState.Receiving;
      return;
    }
    stats.answered(slot.kind, slot.since, slot.length, true);
    this.fail(nbdError(errno, slot.flags));
    this.#host.release(slot);
  }

  /** The client has gone: what the volume does not have is given up. */
  abandon(): void {
    const slot = this.#slot;
    if (slot?.state === SlotState.Receiving) this.#host.release(slot);
  }
}
