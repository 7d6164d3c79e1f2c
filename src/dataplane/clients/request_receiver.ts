/** Receives the bytes from one NBD client. */
import type { Completion } from "../memory/operations.ts";
import type { NbdSession } from "../../nbd/mod.ts";
import type { Slab } from "../../os/memory.ts";
import type { SocketHost } from "./connection_host.ts";

/** The size of each connection's receive buffer in the server's slab. */
export const RECEIVE_BYTES = 64 * 1024;
/**
 * A payload of at least this size is received directly into its request's buffer, without a copy.
 */
const DIRECT_BYTES = 8 * 1024;
/**
 * A payload is received in pieces of this many bytes, so that a slow client can be distinguished
 * from a stalled one.
 */
const PAYLOAD_PIECE = 4 << 20;

const enum ReceiveCode {
  Requests,
  Payload,
}

/** Receives the completions of receive operations. */
export interface ReceiveOwner {
  /**
   * `result` is a byte count, 0 at the end of the stream, or a negative errno. Pass a count on to
   * `RequestReceiver.handle`.
   */
  received(result: number): void;
}

/**
 * Receives requests into the connection's buffer, and long payloads directly into the buffers of
 * their requests.
 */
export class RequestReceiver implements Completion {
  /** Whether a receive is outstanding. */
  busy = false;
  readonly #server: SocketHost;
  readonly #owner: ReceiveOwner;
  readonly #slab: Slab;
  readonly #base: number;
  /** `[#at, #end)` is the received data in the slab that a paused session has not consumed yet. */
  #at = 0;
  #end = 0;
  /**
   * The expected length if the last receive went directly into a payload buffer, and otherwise 0.
   */
  #payload = 0;

  /** The receiver uses the slab from offset `base`. */
  constructor(server: SocketHost, owner: ReceiveOwner, slab: Slab, base: number) {
    this.#server = server;
    this.#owner = owner;
    this.#slab = slab;
    this.#base = base;
  }

  /** A copy of the received bytes that the session has not consumed. */
  get rest(): Uint8Array {
    return this.#slab.bytes.slice(this.#at, this.#end);
  }

  /** Preloads bytes that were received before the connection was handed over. */
  set rest(bytes: Uint8Array) {
    this.#slab.bytes.set(bytes, this.#base);
    this.#at = this.#base;
    this.#end = this.#base + bytes.length;
  }

  /** Starts a receive. With `straight`, a long payload may go directly into its buffer. */
  receive(fd: number, session: NbdSession, straight: boolean): void {
    this.busy = true;
    const { engine, operations, pool } = this.#server;
    const wanted = Math.min(session.wanted, PAYLOAD_PIECE);
    if (wanted >= DIRECT_BYTES && straight) {
      const tag = operations.begin(this, ReceiveCode.Payload);
      this.#payload = wanted;
      const { wantedAt, readAheadBytes: behind } = session;
      // Receive the header of the next request in the same system call.
      const more = wanted === session.wanted ? behind : 0;
      engine.recvTwo(fd, pool.slab, wantedAt, wanted, this.#slab, this.#base, more, tag);
    } else {
      const tag = operations.begin(this, ReceiveCode.Requests);
      // A long payload is usually followed by another. Read only the header, so that the next
      // payload needs no copy.
      const most = this.#payload > 0 && wanted === 0 ? session.readAheadBytes : RECEIVE_BYTES;
      engine.recv(fd, this.#slab, this.#base, most, tag);
    }
  }

  completed(what: number, result: number): void {
    this.busy = false;
    if (what === ReceiveCode.Requests) this.#payload = 0;
    this.#owner.received(result);
  }

  /**
   * Passes received bytes to the session. Returns false if the client disconnected in the middle of
   * a payload.
   */
  handle(session: NbdSession, count: number): boolean {
    if (count < this.#payload) return false;
    if (this.#payload > 0) session.received(this.#payload);
    this.#at = this.#base;
    this.#end = this.#base + count - this.#payload;
    this.consume(session);
    return true;
  }

  /** Offers the unconsumed bytes to the session. */
  consume(session: NbdSession): void {
    if (this.#at < this.#end) this.#at = session.consume(this.#slab.bytes, this.#at, this.#end);
  }
}
