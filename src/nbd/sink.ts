/** The interface through which a session passes requests to the storage. */
import type { NbdError } from "./errors.ts";
import type { NbdRequest } from "./requests.ts";
import type { NbdNegotiated } from "./types.ts";

/**
 * Where the payload of a WRITE goes. The session owns one such object and hands it to
 * {@link NbdSink.write}, which sets all fields; the session reads them until the payload is whole.
 */
export interface NbdTarget {
  /** The sink's own number for the request, given back in {@link NbdSink.writeReady}. */
  slot: number;
  buffer: Uint8Array;
  /** Index in `buffer` of the payload's first byte. */
  at: number;
  /** Bytes that go there: all of the payload, unless the sink sets less. */
  length: number;
}

/**
 * What a session calls, synchronously, from within `consume`, `received` and `resume`. Calls must
 * not enter the session again. The `request` object is reused for every request: copy what is
 * needed later. A call that returns `false` says "not now": the session pauses and repeats the
 * call on `resume()`; after `refuseOffered` it says "never".
 */
export interface NbdSink {
  /** Handshake bytes to send, in order. The array belongs to the sink from here on. */
  send(bytes: Uint8Array): void;
  /**
   * The client was granted STARTTLS and the answer is sent: TLS begins with the next byte. No further
   * calls follow; {@link NbdSession.overTls} makes the session that goes on within TLS.
   */
  startTls(): void;
  /**
   * The handshake is done, once the client has `reply`, which belongs to the sink; requests follow.
   * `false`: the connection goes elsewhere. Then no further calls follow, and `consume` returns the
   * index of the first byte after the handshake.
   */
  established(negotiated: NbdNegotiated, reply: Uint8Array): boolean;
  /**
   * A valid READ, FLUSH, TRIM, CACHE, WRITE_ZEROES or BLOCK_STATUS: within the export, aligned, not
   * empty (FLUSH excepted), a READ no longer than `maximumPayload`. The others may be as long as the
   * export.
   */
  request(request: NbdRequest): boolean;
  /** A valid WRITE: say where its payload goes. Followed by `writeReady` or the connection's end. */
  write(request: NbdRequest, target: NbdTarget): boolean;
  /** Where does the next part of the payload go? Asked only after a `target.length` below what was left. */
  writeOn(target: NbdTarget): boolean;
  /** The payload of the WRITE in `slot` is whole, or the part of it that was to go there. */
  writeReady(slot: number): void;
  /** Answer this request with this error; nothing is to be done. */
  reject(request: NbdRequest, error: NbdError): boolean;
  /**
   * The client takes leave in good order (DISC or ABORT): answer what is in flight, send what
   * `send` queued, then close. No further calls follow.
   */
  finish(): void;
  /** The client broke the protocol: close at once. No further calls follow. */
  drop(reason: string): void;
}
