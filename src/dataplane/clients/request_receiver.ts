/** Receives the bytes from one NBD client. */
import type { Completion } from "../memory/operations.ts";
import type { NbdSession } from "../../nbd/mod.ts";
import type { Slab } from "../../os/memory.ts";
import type { SocketHost } from "./connection_host.ts";

/** Bytes that one receive takes, and that a receiver needs of the server's slab. */
export const RECEIVE_BYTES = 64 * 1024;
/** From here on a payload is received straight into its buffer. */
const DIRECT_BYTES = 8 * 1024;
/** So much of it at a time: whoever is slow is told from whoever stands still by what comes in. */
const PAYLOAD_PIECE = 4 << 20;

const enum What {
  Requests,
  Payload,
}

/** Who is told that something came. */
export interface ReceiveOwner {
  /** So many bytes, 0 at the end, or a negative error; `take` passes them on. */
  received(result: number): void;
}

/** Receives requests into a buffer of its own, and long payloads straight into theirs. */
export class RequestReceiver implements Completion {
  /** A receive is under way. */
  busy = false;
  readonly #server: SocketHost;
  readonly #owner: ReceiveOwner;
  readonly #slab: Slab;
  readonly #base: number;
  /** Received and not yet consumed, while the session is paused. */
  #at = 0;
  #end = 0;
  /** What came last went straight into its buffer, which was to take so many bytes. */
  #payload = 0;

  /** `base`: first of its bytes of the slab. */
  constructor(server: SocketHost, owner: ReceiveOwner, slab: Slab, base: number) {
    this.#server = server;
    this.#owner = owner;
    this.#slab = slab;
    this.#base = base;
  }

  /** A copy of what the session has not taken. */
  get rest(): Uint8Array {
    return this.#slab.bytes.slice(this.#at, this.#end);
  }

  /** The session is to get this first. */
  set rest(bytes: Uint8Array) {
    this.#slab.bytes.set(bytes, this.#base);
    this.#at = this.#base;
    this.#end = this.#base + bytes.length;
  }

  /** Asks for more; `straight`: a payload may go into its buffer. */
  receive(fd: number, session: NbdSession, straight: boolean): void {
    this.busy = true;
    const { engine, operations, pool } = this.#server;
    const wanted = Math.min(session.wanted, PAYLOAD_PIECE);
    if (wanted >= DIRECT_BYTES && straight) {
      const tag = operations.begin(this, What.Payload);
      this.#payload = wanted;
      const { wantedAt, behind } = session;
      // The header of the next request comes along.
      const more = wanted === session.wanted ? behind : 0;
      engine.recvTwo(fd, pool.slab, wantedAt, wanted, this.#slab, this.#base, more, tag);
    } else {
      const tag = operations.begin(this, What.Requests);
      // Behind one long payload comes another one, which then needs no copy.
      const most = this.#payload > 0 && wanted === 0 ? session.behind : RECEIVE_BYTES;
      engine.recv(fd, this.#slab, this.#base, most, tag);
    }
  }

  completed(what: number, result: number): void {
    this.busy = false;
    if (what === What.Requests) this.#payload = 0;
    this.#owner.received(result);
  }

  /** Passes on what was received. False: the client hung up within a payload. */
  handle(session: NbdSession, count: number): boolean {
    if (count < this.#payload) return false;
    if (this.#payload > 0) session.received(this.#payload);
    this.#at = this.#base;
    this.#end = this.#base + count - this.#payload;
    this.consume(session);
    return true;
  }

  /** The session takes what it has not taken yet. */
  consume(session: NbdSession): void {
    if (this.#at < this.#end) this.#at = session.consume(this.#slab.bytes, this.#at, this.#end);
  }
}
