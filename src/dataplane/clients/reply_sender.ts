/** Sends option replies, request replies and data to one NBD client. */
import type { Completion } from "../memory/operations.ts";
import { SendRing } from "../memory/send_ring.ts";
import {
  blockStatusBytes,
  encodeBlockStatusChunk,
  encodeReadHeader,
  encodeReply,
  HeaderStyle,
  NBD_CMD_FLAG,
  type NbdContext,
  type NbdError,
  type NbdReplyTo,
  REPLY_BYTES,
  REPLY_HEADER_BYTES,
} from "../../nbd/mod.ts";
import type { Slab } from "../../os/memory.ts";
import type { SocketHost } from "./connection_host.ts";
import type { RequestSlot } from "./requests.ts";

/** The maximum number of extents per metadata context in a BLOCK_STATUS reply. */
const STATUS_EXTENTS = 256;
/** The size of the largest record in the send ring, which is a BLOCK_STATUS chunk. */
export const MAX_RECORD_BYTES = blockStatusBytes(STATUS_EXTENTS);
const RING_BYTES = 32 * 1024;
/** The length of `SocketHost.extents`, which holds a length and flags for each extent. */
export const EXTENT_WORDS = 2 * STATUS_EXTENTS;

/**
 * The space that a sender needs in the server's slab, for a connection with this many request
 * slots.
 */
export function senderBytes(slots: number): number {
  return RING_BYTES + slots * REPLY_HEADER_BYTES;
}

/**
 * The base codes of send operations. The number of bytes to free is added to `Ring`, and the slot
 * index to `Data`.
 */
const enum SendCode {
  Ring = 0,
  Data = 1 << 20,
}

/** Receives the completions of sends. */
export interface SendOwner {
  /** Called when the data of a READ has been sent, or sending it has failed. */
  dataSent(slot: number): void;
  /** Called after every completed or failed send. */
  sent(failed: boolean): void;
}

/**
 * Collects replies and sends them together in `flush`. Each request reserves the space for its
 * reply in advance, so a reply never has to wait.
 */
export class ReplySender implements Completion {
  /**
   * The socket. It is replaced when TLS starts, and is -1 after it has been closed or handed over.
   */
  fd: number;
  style = HeaderStyle.Simple;
  /** The bytes of the ring that are reserved for replies to requests in progress. */
  reserved = 0;
  /** The number of outstanding sends. */
  sends = 0;
  /** When sending last made progress or began after an idle period, in milliseconds. */
  since = 0;
  readonly #server: SocketHost;
  readonly #owner: SendOwner;
  readonly #slab: Slab;
  readonly #headersAt: number;
  readonly #ring: SendRing;

  /** The sender uses the slab from offset `base`. */
  constructor(server: SocketHost, owner: SendOwner, fd: number, slab: Slab, base: number) {
    this.#server = server;
    this.#owner = owner;
    this.fd = fd;
    this.#slab = slab;
    this.#headersAt = base + RING_BYTES;
    this.#ring = new SendRing(slab, base, RING_BYTES, this.#startSend);
  }

  /** Whether this many more bytes can be reserved in the ring. */
  hasRoom(bytes: number): boolean {
    return this.#ring.hasRoom(this.reserved + bytes, MAX_RECORD_BYTES);
  }

  /** Queues handshake data. Returns false if the ring is full because the client is not reading. */
  handshake(bytes: Uint8Array): boolean {
    for (let at = 0; at < bytes.length; at += MAX_RECORD_BYTES) {
      const piece = bytes.subarray(at, at + MAX_RECORD_BYTES);
      if (!this.#ring.hasRoom(piece.length, MAX_RECORD_BYTES)) return false;
      const offset = this.#ring.reserve(piece.length);
      this.#slab.bytes.set(piece, offset);
      this.#ring.commit(piece.length);
    }
    return true;
  }

  /** Queues a reply without data. The ring must have space for it. */
  reply(to: NbdReplyTo, error: NbdError): void {
    const at = this.#ring.reserve(REPLY_BYTES);
    this.#ring.commit(encodeReply(this.#slab.view, at, to, error, this.style));
  }

  /** Queues the reply to a BLOCK_STATUS, with one chunk for each requested metadata context. */
  status(slot: RequestSlot, contexts: readonly NbdContext[]): void {
    const { extents } = this.#server;
    const most = (slot.flags & NBD_CMD_FLAG.REQ_ONE) !== 0 ? 1 : STATUS_EXTENTS;
    const style = this.style === HeaderStyle.Extended ? this.style : HeaderStyle.Structured;
    const wanted = contexts.filter((_, index) => (slot.contexts & (1 << index)) !== 0);
    for (const [index, { id, name }] of wanted.entries()) {
      const count = this.#server.status(name, slot.offset, slot.length, extents, most);
      const done = index === wanted.length - 1;
      const at = this.#ring.reserve(MAX_RECORD_BYTES);
      const { view } = this.#slab;
      this.#ring.commit(
        encodeBlockStatusChunk(view, at, slot, id, extents, count, done, style),
      );
    }
  }

  /** Whether the reply to a READ with these flags may be split into several chunks. */
  sendsChunks(flags: number): boolean {
    return this.style !== HeaderStyle.Simple && (flags & NBD_CMD_FLAG.DF) === 0;
  }

  /** Sends the header and the data of the current part of a READ. */
  data(slot: RequestSlot): void {
    const { engine, operations, pool } = this.#server;
    const at = this.#headersAt + slot.index * REPLY_HEADER_BYTES;
    const { progress, part } = slot;
    const header = encodeReadHeader(this.#slab.view, at, slot, this.style, progress, part);
    this.#begin();
    const tag = operations.begin(this, SendCode.Data + slot.index);
    if (slot.file >= 0) {
      const { file, offset, length } = slot;
      return engine.sendFile(this.fd, this.#slab, at, header, file, offset, length, tag);
    }
    const from = pool.offset(slot.buffer);
    engine.sendTwo(this.fd, this.#slab, at, header, pool.slab, from, part, tag);
  }

  /** Closes the socket. Outstanding sends still complete, but no new ones start. */
  close(): void {
    this.#server.engine.close(this.fd);
    this.fd = -1;
  }

  /** Sends the queued replies. */
  flush(): void {
    this.#ring.flush();
  }

  completed(what: number, result: number): void {
    this.sends--;
    this.since = this.#server.stats.running;
    if (what >= SendCode.Data) this.#owner.dataSent(what - SendCode.Data);
    else this.#ring.release(what - SendCode.Ring);
    this.#owner.sent(result < 0);
  }

  #begin(): void {
    if (this.sends++ === 0) this.since = this.#server.stats.running;
  }

  readonly #startSend = (slab: Slab, offset: number, length: number, freed: number): void => {
    // Drop queued replies after the close, because the descriptor number may have been reused.
    if (this.fd < 0) return;
    this.#begin();
    const tag = this.#server.operations.begin(this, SendCode.Ring + freed);
    this.#server.engine.send(this.fd, slab, offset, length, tag);
  };
}
