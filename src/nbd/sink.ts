/** The interface through which a session passes requests to the storage. */
import type { NbdError } from "./errors.ts";
import type { NbdRequest } from "./requests.ts";
import type { NbdNegotiated } from "./types.ts";

/**
 * The destination of a WRITE payload. The session passes its single instance to {@link
 * NbdSink.write}, which fills it in. The session uses it until the payload is complete.
 */
export interface NbdTarget {
  /**
   * An identifier that the sink chooses for the request. It is passed back to {@link
   * NbdSink.writeReady}.
   */
  slot: number;
  buffer: Uint8Array;
  /** Index in `buffer` of the payload's first byte. */
  at: number;
  /**
   * The number of bytes to store in `buffer`. It is the whole payload unless the sink reduces it.
   */
  length: number;
}

/**
 * The callbacks of a session. They are called synchronously from `consume`, `received` and
 * `resume`, and must not reenter the session. The `request` object is reused, so the sink must copy
 * what it needs later.
 *
 * A callback returns false to defer a request. The session then pauses, and repeats the call on
 * `resume()`. To reject a request, the callback calls `refuseOffered` before it returns false.
 */
export interface NbdSink {
  /** Handshake bytes to send, in order. The array belongs to the sink from here on. */
  send(bytes: Uint8Array): void;
  /**
   * STARTTLS has been acknowledged, so TLS begins with the next byte. This is the last callback.
   * Use {@link NbdSession.overTls} to continue inside TLS.
   */
  startTls(): void;
  /**
   * The handshake has succeeded, and the sink must send `reply`, which it now owns. The sink
   * returns false to hand the connection to another session. In that case no further callbacks
   * follow, and `consume` returns the index of the first byte after the handshake.
   */
  established(negotiated: NbdNegotiated, reply: Uint8Array): boolean;
  /**
   * Offers a valid READ, FLUSH, TRIM, CACHE, WRITE_ZEROES or BLOCK_STATUS. Its range is aligned,
   * within the export and, except for FLUSH, not empty. Only a READ is limited to `maximumPayload`.
   */
  request(request: NbdRequest): boolean;
  /**
   * Offers a valid WRITE, for which the sink fills in `target`. `writeReady` follows unless the
   * connection ends.
   */
  write(request: NbdRequest, target: NbdTarget): boolean;
  /**
   * Asks for the next target of a payload, if the sink made the previous one too short for all of
   * it.
   */
  continueWrite(target: NbdTarget): boolean;
  /** The target with this slot number has received all of its bytes. */
  writeReady(slot: number): void;
  /** The sink must reply with this error, without executing the request. */
  reject(request: NbdRequest, error: NbdError): boolean;
  /**
   * The client has sent DISC or ABORT. The sink completes the requests in flight, sends its queued
   * output and closes the connection. This is the last callback.
   */
  finish(): void;
  /**
   * The client has violated the protocol, so the sink closes the connection immediately. This is
   * the last callback.
   */
  drop(reason: string): void;
}
