/**
 * The unanswered requests of a relay. Each is sent in parts that fit a frame. A part is kept until the
 * Primary answers it, and is never sent after that, because another node may have written there since.
 */
import { type BufferHandle, RequestKind, type VolumeIo } from "../volume/types.ts";
import { ATTACHED_SESSION } from "../wire/attachment_frames.ts";
import { FrameKind } from "../wire/link_frames.ts";
import {
  type DataHeader,
  FLAG_FUA,
  FrameHeader,
  MAX_DATA_PAYLOAD,
  MAX_RANGE,
} from "../wire/replication.ts";
import { answerFrame, REQUEST_FRAMES, WINDOW } from "./types.ts";

/** A request of a local client. Offsets and lengths are in bytes. */
export interface RelayRequest {
  readonly id: number;
  readonly kind: RequestKind;
  readonly offset: number;
  readonly length: number;
  readonly fua: boolean;
  readonly buffer: BufferHandle;
}

/** What the backlog needs from the data plane. */
export interface BacklogIo extends Pick<VolumeIo, "copy" | "answer"> {
  /** Sends a frame to the Primary. The data of a WRITE begin at `at` in the buffer. */
  sendData(header: DataHeader, buffer: BufferHandle, at: number): void;
}

interface Entry {
  readonly request: RelayRequest;
  /** How many bytes of the request have been split into parts, and how many have been answered. */
  divided: number;
  answered: number;
  errno: number;
}

interface Part {
  readonly entry: Entry;
  /** The offset of this part within the request. */
  readonly at: number;
  readonly length: number;
}

/** The requests between their arrival and their answer. */
export class Backlog {
  readonly #io: BacklogIo;
  readonly #header = new FrameHeader();
  /** The requests that have not been split into parts completely, in the order of their arrival. */
  readonly #queue: Entry[] = [];
  /** The unanswered parts by sequence number, in the order in which they were first sent. */
  readonly #parts = new Map<number, Part>();
  #seq = 0;
  #bytes = 0;
  #mustResend = false;
  /** The number of requests. */
  size = 0;

  constructor(io: BacklogIo) {
    this.#io = io;
  }

  /** Accepts a request, which waits for `send`. */
  add(request: RelayRequest): void {
    this.size++;
    this.#queue.push({ request, divided: 0, answered: 0, errno: 0 });
  }

  /** The connection has ended, so the next one must carry all unanswered parts again. */
  rewind(): void {
    this.#mustResend = true;
  }

  /** Sends as much as the window allows. */
  send(): void {
    if (this.#mustResend) { for (const [seq, part] of this.#parts) this.#transmit(seq, part); }
    this.#mustResend = false;
    while (this.#queue.length > 0 && this.#parts.size < WINDOW.requests) {
      const entry = this.#queue[0]!;
      const { kind, length: whole } = entry.request;
      const length = Math.min(
        whole - entry.divided,
        hasPayload(kind) ? MAX_DATA_PAYLOAD : MAX_RANGE,
      );
      if (hasPayload(kind) && this.#bytes + length > WINDOW.bytes) return;
      if (hasPayload(kind)) this.#bytes += length;
      const part = { entry, at: entry.divided, length };
      entry.divided += length;
      if (entry.divided === whole) this.#queue.shift();
      this.#seq = (this.#seq + 1) >>> 0;
      this.#parts.set(this.#seq, part);
      this.#transmit(this.#seq, part);
    }
  }

  /** Handles the frame that answers a part. Returns false if it matches none. */
  succeeded({ kind, seq, length }: DataHeader, buffer: BufferHandle): boolean {
    const part = this.#parts.get(seq);
    if (part === undefined || kind !== answerFrame(part.entry.request.kind)) return false;
    if (kind === FrameKind.Data) {
      if (length !== part.length) return false;
      this.#io.copy(buffer, 0, part.entry.request.buffer, part.at, length);
    }
    this.#finish(seq, part);
    return true;
  }

  /** Handles an error from the Primary. Returns false if it matches no part. */
  failed(seq: number, errno: number): boolean {
    const part = this.#parts.get(seq);
    if (part === undefined || errno === 0) return false;
    part.entry.errno = errno;
    this.#finish(seq, part);
    return true;
  }

  /** Answers every request with an error. The connection must be closed. */
  abandon(errno: number): void {
    const begun = this.#parts.values().map(({ entry }) => entry);
    const entries = new Set([...begun, ...this.#queue.splice(0)]);
    this.#parts.clear();
    this.#bytes = this.size = 0;
    for (const { request } of entries) this.#io.answer(request.id, errno);
  }

  #finish(seq: number, { entry, length }: Part): void {
    this.#parts.delete(seq);
    if (hasPayload(entry.request.kind)) this.#bytes -= length;
    entry.answered += length;
    if (entry.answered < entry.request.length) return;
    this.size--;
    this.#io.answer(entry.request.id, entry.errno);
  }

  #transmit(seq: number, { entry, at, length }: Part): void {
    const { kind, offset, fua, buffer } = entry.request;
    const flags = fua ? FLAG_FUA : 0;
    this.#header.of(REQUEST_FRAMES[kind]!, ATTACHED_SESSION, seq, offset + at, length, flags);
    this.#io.sendData(this.#header, buffer, at);
  }
}

function hasPayload(kind: RequestKind): boolean {
  return kind === RequestKind.Read || kind === RequestKind.Write;
}
