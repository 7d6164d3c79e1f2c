/** The server side of a connection that serves one request at a time, which bounds its memory. */
import { NBD_CMD } from "./constants.ts";
import { NBD_ERROR, type NbdError } from "./errors.ts";
import { encodeReadHeader, encodeReply, REPLY_BYTES } from "./replies.ts";
import { NbdRequest } from "./requests.ts";
import { NbdSession } from "./session.ts";
import type { NbdSink } from "./sink.ts";
import type { ExportTable, NbdNegotiated } from "./types.ts";

const LIMITS = { optionBytes: 8192, options: 256 };

/** The properties of an export that offers none of the optional commands. */
export const BASIC_EXPORT = {
  rotational: false,
  flush: false,
  fua: false,
  trim: false,
  writeZeroes: false,
  fastZero: false,
  cache: false,
  minimumBlock: 1,
} as const;

/** Bytes to send, a valid request to serve and answer, or an operation on the socket. */
export type SerialStep = Uint8Array | NbdRequest | "receive" | "close";

/** Turns the received bytes into a sequence of steps. It answers invalid requests itself. */
export class SerialSession {
  readonly #session: NbdSession;
  readonly #steps: SerialStep[] = [];
  #input: Uint8Array = new Uint8Array();

  /** `bufferFor` provides the memory for the payload of a WRITE. No step is pending at that time. */
  constructor(exports: ExportTable, bufferFor: (length: number) => Uint8Array) {
    this.#session = new NbdSession(exports, LIMITS, this.#sink(bufferFor));
    this.#session.start();
  }

  /** The result of the handshake, which exists from the first request on. */
  get negotiated(): NbdNegotiated {
    return this.#session.negotiated!;
  }

  /** Returns the next step. The previous one must be complete. */
  next(): SerialStep {
    const [session, input] = [this.#session, this.#input];
    if (!session.closed && session.resume() && input.length > 0) {
      this.#input = input.subarray(session.consume(input, 0, input.length));
    }
    return this.#steps.shift() ?? (session.closed ? "close" : "receive");
  }

  /** Completes the step "receive". The bytes must stay unchanged until the next such step. */
  received(bytes: Uint8Array): void {
    this.#input = bytes;
  }

  /** Adds a step that sends these bytes. */
  send(bytes: Uint8Array): void {
    this.#steps.push(bytes);
  }

  /** The beginning of the reply to a request, and the number of data bytes that must follow it. */
  replyTo(request: NbdRequest, error: NbdError): { header: Uint8Array; dataBytes: number } {
    const [{ style }, view] = [this.negotiated, new DataView(new ArrayBuffer(REPLY_BYTES))];
    const dataBytes = request.type === NBD_CMD.READ && error === NBD_ERROR.OK ? request.length : 0;
    const length = dataBytes > 0
      ? encodeReadHeader(view, 0, request, style)
      : encodeReply(view, 0, request, error, style);
    return { header: new Uint8Array(view.buffer, 0, length), dataBytes };
  }

  #sink(bufferFor: (length: number) => Uint8Array): NbdSink {
    const steps = this.#steps;
    const offer = (step: SerialStep) => steps.length === 0 && steps.push(step) > 0;
    const ignore = () => false;
    let arriving: NbdRequest;
    return {
      send: (bytes) => this.send(bytes),
      established: (_negotiated, reply) => steps.push(reply) > 0,
      request: (request) => offer(copyOf(request)),
      reject: (request, error) => offer(this.replyTo(request, error).header),
      write(request, target) {
        if (steps.length > 0) return false;
        arriving = copyOf(request);
        Object.assign(target, { slot: 0, buffer: bufferFor(request.length), at: 0 });
        return true;
      },
      writeReady: () => steps.push(arriving),
      // The session itself refuses TLS, and `next` notices when the session has ended.
      startTls: ignore,
      continueWrite: ignore,
      finish: ignore,
      drop: ignore,
    };
  }
}

function copyOf(request: NbdRequest): NbdRequest {
  return Object.assign(new NbdRequest(), request);
}
