/** The server side of one NBD connection, covering both negotiation and transmission. */
import {
  EXTENDED_REQUEST_BYTES,
  HeaderStyle,
  MAX_PAYLOAD,
  NBD_CMD,
  NBD_FLAG,
  REQUEST_BYTES,
} from "./constants.ts";
import { NBD_ERROR, type NbdError } from "./errors.ts";
import { Handshake } from "./handshake.ts";
import { Payload } from "./payload.ts";
import { NbdRequest, RequestRules } from "./requests.ts";
import type { NbdSink, NbdTarget } from "./sink.ts";
import {
  type ExportTable,
  type NbdExport,
  type NbdLimits,
  type NbdNegotiated,
  TlsStage,
} from "./types.ts";

const enum Phase {
  Handshake,
  /** Receiving a request header. */
  Header,
  /** Receiving the payload of a BLOCK_STATUS. */
  Filter,
  /** A request has been parsed, but the sink has not accepted it yet. */
  Offer,
  /** Receiving the payload of a WRITE into its target. */
  Payload,
  /** Discarding the payload of a rejected request. */
  Drain,
  /** The handshake has completed, and the connection was handed over to another session. */
  Elsewhere,
  Closed,
}

const NO_BYTES = new Uint8Array(0);

/**
 * A pure state machine: bytes in through {@link NbdSession.consume} (or, for WRITE payloads,
 * received by the caller straight into the target and reported by {@link NbdSession.received}),
 * requests out through the {@link NbdSink}. It buffers one request header, nothing else, once the
 * handshake is over; back-pressure is the caller not reading.
 *
 * ```
 * session.start();                                // greeting goes to sink.send
 * // after recv into slab[0, n):
 * at = session.consume(slab, at, n);              // at < n only if session.paused
 * if (session.wanted >= DIRECT)                   // the rest of a large payload
 *   recv(session.target.buffer, session.wantedAt, session.wanted) then session.received(got);
 * // when a buffer is free again:
 * if (session.paused && session.resume()) at = session.consume(slab, at, n);
 * ```
 */
export class NbdSession {
  readonly #sink: NbdSink;
  readonly #request = new NbdRequest();
  readonly #header = new Uint8Array(EXTENDED_REQUEST_BYTES);
  #headerFill = 0;
  /** The size of a request header in the negotiated style. */
  #headerBytes = REQUEST_BYTES;
  /** The buffer that receives the payload of a BLOCK_STATUS. */
  #filter = NO_BYTES;
  #phase: Phase = Phase.Handshake;
  #handshake: Handshake | undefined;
  #negotiated: NbdNegotiated | undefined;
  #rules: RequestRules | undefined;
  #refusal: NbdError = NBD_ERROR.OK;
  #clientFlags = 0;
  /** The error with which the current request will be rejected, or OK. */
  #requestError: NbdError = NBD_ERROR.OK;
  readonly #payload = new Payload();
  /** The number of bytes still expected in the phases `Filter` and `Drain`. */
  #left = 0;

  /** `tls` says whether the client must begin with STARTTLS. By default, STARTTLS is refused. */
  constructor(exports: ExportTable, limits: NbdLimits, sink: NbdSink, tls = TlsStage.None) {
    this.#sink = sink;
    this.#handshake = new Handshake(exports, limits, tls);
  }

  /**
   * Creates the session that continues inside TLS after `startTls`. The greeting is not repeated,
   * so it expects options immediately. Only the client flags are carried over.
   */
  static overTls(
    exports: ExportTable,
    limits: NbdLimits,
    sink: NbdSink,
    clientFlags: number,
  ): NbdSession {
    const session = new NbdSession(exports, limits, sink, TlsStage.Running);
    session.#expectHandshake().resume(clientFlags);
    return session;
  }

  /** Creates a session for a client that completed its handshake with another session. */
  static established(exports: ExportTable, sink: NbdSink, negotiated: NbdNegotiated): NbdSession {
    const session = new NbdSession(exports, { optionBytes: 0, options: 0 }, sink);
    session.#begin(negotiated);
    return session;
  }

  /** Allows requests up to the new size after the export has grown. */
  resize(entry: NbdExport): void {
    if (this.#negotiated === undefined) return;
    this.#negotiated = { ...this.#negotiated, export: entry };
    this.#rules = new RequestRules(this.#negotiated);
  }

  /** The flags that the client sent before STARTTLS, to be passed to {@link NbdSession.overTls}. */
  get clientFlags(): number {
    return this.#clientFlags;
  }

  get negotiating(): boolean {
    return this.#phase === Phase.Handshake;
  }

  /** Send the greeting. Call once, when the connection is accepted. */
  start(): void {
    this.#sink.send(this.#expectHandshake().greeting());
  }

  /** The result of the handshake, or undefined until it has completed. */
  get negotiated(): NbdNegotiated | undefined {
    return this.#negotiated;
  }

  /** True if the sink has deferred a request. Call {@link resume} before passing more bytes. */
  get paused(): boolean {
    return this.#phase === Phase.Offer;
  }

  /** True if the session will never call the sink again. */
  get closed(): boolean {
    return this.#phase === Phase.Closed || this.#phase === Phase.Elsewhere;
  }

  /**
   * How many bytes of the next request the caller may receive together with the `wanted` payload.
   */
  get readAheadBytes(): number {
    return this.#payload.later === 0 ? this.#headerBytes : 0;
  }

  /** Where the payload of the current WRITE goes; meaningful while `wanted` > 0. */
  get target(): NbdTarget {
    return this.#payload.target;
  }

  /** Payload bytes that the caller may receive straight into `target`; 0 outside of a payload. */
  get wanted(): number {
    return this.#phase === Phase.Payload ? this.#payload.left : 0;
  }

  /** Index in `target.buffer` of the next payload byte; meaningful while `wanted` > 0. */
  get wantedAt(): number {
    return this.#payload.at;
  }

  /**
   * Processes `bytes[start, end)`. Returns the index of the first unconsumed byte, which is less
   * than `end` if the session has paused. The caller may reuse the consumed part of the buffer.
   */
  consume(bytes: Uint8Array, start: number, end: number): number {
    let at = start;
    while (at < end) {
      switch (this.#phase) {
        case Phase.Handshake:
          at = this.#negotiate(bytes, at, end);
          break;
        case Phase.Header:
          at = this.#gather(bytes, at, end);
          break;
        case Phase.Payload: {
          const count = this.#payload.copy(bytes, at, end);
          at += count;
          this.#arrived(count);
          break;
        }
        case Phase.Drain: {
          const count = Math.min(this.#left, end - at);
          at += count;
          this.#left -= count;
          if (this.#left === 0) this.#offer();
          break;
        }
        case Phase.Filter:
          at = this.#gatherFilter(bytes, at, end);
          break;
        case Phase.Offer:
        case Phase.Elsewhere:
          return at;
        case Phase.Closed:
          return end;
      }
    }
    return at;
  }

  /**
   * Reports that the caller received `count` (1 to `wanted`) payload bytes directly into `target`.
   */
  received(count: number): void {
    if (!(count > 0 && count <= this.wanted)) {
      throw new Error(`${count} payload bytes received where ${this.wanted} are wanted`);
    }
    this.#arrived(count);
  }

  /**
   * Offers the deferred request to the sink again. Returns true if the session accepts input now.
   */
  resume(): boolean {
    if (this.#phase === Phase.Offer) this.#offer();
    return this.#phase !== Phase.Offer;
  }

  /** The sink calls this from its callback to reject the offered request with the given error. */
  refuseOffered(error: NbdError): void {
    this.#requestError = error;
  }

  /**
   * Rejects all further requests with this error, until the method is called with OK. A WRITE whose
   * payload is already being received is still executed.
   */
  refuse(error: NbdError): void {
    this.#refusal = error;
  }

  /**
   * Stops serving the export. All options except ABORT are refused. New, deferred and partly
   * received requests get no reply, because clients treat ESHUTDOWN as an I/O error, whereas they
   * resend unanswered requests after reconnecting.
   */
  shutdown(): void {
    if (this.#handshake !== undefined) this.#handshake.shutdown();
    else if (this.#phase !== Phase.Elsewhere) this.#close();
  }

  #negotiate(bytes: Uint8Array, start: number, end: number): number {
    const handshake = this.#expectHandshake();
    const at = handshake.consume(bytes, start, end);
    const outcome = handshake.outcome;
    const output = handshake.takeOutput();
    if (outcome?.kind === "established") {
      this.#begin(outcome.negotiated);
      if (!this.#sink.established(outcome.negotiated, output)) this.#phase = Phase.Elsewhere;
      return at;
    }
    if (output.length > 0) this.#sink.send(output);
    switch (outcome?.kind) {
      case undefined:
        break;
      case "tls":
        this.#clientFlags = outcome.clientFlags;
        // These bytes were sent in plain text, and must not be treated as if TLS had protected
        // them.
        if (at < end) {
          this.#drop("the client sent data before STARTTLS was acknowledged");
          break;
        }
        this.#close();
        this.#sink.startTls();
        break;
      case "aborted":
        this.#finish();
        break;
      case "broken":
        this.#drop(outcome.reason);
        break;
    }
    return at;
  }

  #begin(negotiated: NbdNegotiated): void {
    this.#negotiated = negotiated;
    this.#rules = new RequestRules(negotiated);
    this.#handshake = undefined;
    if (negotiated.style === HeaderStyle.Extended) this.#headerBytes = EXTENDED_REQUEST_BYTES;
    this.#phase = Phase.Header;
  }

  #gather(bytes: Uint8Array, start: number, end: number): number {
    const whole = this.#headerBytes;
    if (this.#headerFill === 0 && end - start >= whole) {
      this.#parse(bytes, start);
      return start + whole;
    }
    const count = Math.min(whole - this.#headerFill, end - start);
    // For at most 32 bytes, a loop is faster than creating a subarray.
    for (let i = 0; i < count; i++) this.#header[this.#headerFill + i] = bytes[start + i]!;
    this.#headerFill += count;
    if (this.#headerFill === whole) {
      this.#headerFill = 0;
      this.#parse(this.#header, 0);
    }
    return start + count;
  }

  #parse(bytes: Uint8Array, at: number): void {
    const request = this.#request;
    const whole = this.#headerBytes === REQUEST_BYTES
      ? request.parse(bytes, at)
      : request.parseExtended(bytes, at);
    if (!whole) return this.#drop("a request has an invalid magic number");
    if (request.type === NBD_CMD.DISC) return this.#finish();
    if (request.payload > MAX_PAYLOAD) {
      return this.#drop(`a payload of ${request.payload} bytes is longer than 32 MiB`);
    }
    if (request.payload > 0 && request.type === NBD_CMD.BLOCK_STATUS && this.#filters()) {
      this.#filter = new Uint8Array(request.payload);
      this.#left = request.payload;
      this.#phase = Phase.Filter;
      return;
    }
    this.#offer();
  }

  /** True if BLOCK_STATUS filters were negotiated and the payload is short enough to be one. */
  #filters(): boolean {
    const { flags, contexts } = this.#negotiated!;
    return (flags & NBD_FLAG.BLOCK_STATUS_PAYLOAD) !== 0 &&
      this.#request.payload <= 8 + 4 * contexts.length;
  }

  #gatherFilter(bytes: Uint8Array, start: number, end: number): number {
    const filter = this.#filter;
    const count = Math.min(this.#left, end - start);
    filter.set(bytes.subarray(start, start + count), filter.length - this.#left);
    this.#left -= count;
    if (this.#left > 0) return start + count;
    const request = this.#request;
    request.payload = 0;
    // A malformed filter turns the request into an empty one, which validation then rejects.
    if (!request.filter(filter, this.#negotiated!.contexts)) request.length = 0;
    this.#filter = NO_BYTES;
    this.#offer();
    return start + count;
  }

  /**
   * Validates the request and passes it to the sink. If the sink defers it, the phase remains
   * `Offer`.
   */
  #offer(): void {
    const request = this.#request;
    this.#phase = Phase.Offer;
    if (this.#payload.later > 0) return this.#offerRest();
    const error = this.#validate(request);
    if (error !== NBD_ERROR.OK) {
      this.#requestError = error;
      if (request.payload > 0) {
        // Discard the payload before replying, because libnbd does not expect the reply until it
        // has sent everything.
        this.#left = request.payload;
        request.payload = 0;
        this.#phase = Phase.Drain;
      } else if (this.#sink.reject(request, error)) {
        this.#requestError = NBD_ERROR.OK;
        this.#phase = Phase.Header;
      }
    } else if (request.type === NBD_CMD.WRITE) {
      this.target.length = request.length;
      if (!this.#sink.write(request, this.target)) return this.#notTaken();
      this.#payload.begin(request.length);
      this.#phase = Phase.Payload;
    } else if (this.#sink.request(request)) {
      this.#phase = Phase.Header;
    } else {
      this.#notTaken();
    }
  }

  #offerRest(): void {
    if (this.#payload.nextTarget(this.#sink)) this.#phase = Phase.Payload;
    else if (this.#requestError !== NBD_ERROR.OK) {
      this.#request.payload = this.#payload.abandon();
      this.#offer();
    }
  }

  /** Sends the error if the sink rejected the request. Otherwise the request stays deferred. */
  #notTaken(): void {
    if (this.#requestError !== NBD_ERROR.OK) this.#offer();
  }

  /** Returns the error for the request, or OK. An error that was found earlier takes precedence. */
  #validate(request: NbdRequest): NbdError {
    if (this.#requestError !== NBD_ERROR.OK) return this.#requestError;
    return this.#refusal !== NBD_ERROR.OK ? this.#refusal : this.#rules!.check(request);
  }

  #arrived(count: number): void {
    const payload = this.#payload;
    payload.left -= count;
    if (payload.left > 0) return;
    payload.end();
    this.#phase = payload.later > 0 ? Phase.Offer : Phase.Header;
    this.#sink.writeReady(payload.target.slot);
  }

  #finish(): void {
    this.#close();
    this.#sink.finish();
  }

  #drop(reason: string): void {
    this.#close();
    this.#sink.drop(reason);
  }

  #close(): void {
    this.#phase = Phase.Closed;
    this.#handshake = undefined;
    this.#payload.end();
  }

  #expectHandshake(): Handshake {
    if (this.#handshake === undefined) throw new Error("the NBD handshake is over");
    return this.#handshake;
  }
}
