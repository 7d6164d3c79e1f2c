/**
 * The path by which a restore reads and writes the volume. While the volume carries the mark of a
 * restore, all ordinary clients are refused, and only the most recently begun restore is admitted.
 */
import { type BufferHandle, RequestKind, type VolumeIo } from "../volume/types.ts";
import { CHUNK_BYTES } from "./format.ts";
import type { Keeper } from "./keeper.ts";

const CHUNKS_AT_ONCE = 64;
const EPERM = 1;

/** Passes a request to the volume. `done` is not called from within the volume. */
export type Submit = (
  kind: RequestKind,
  offset: number,
  length: number,
  buffer: BufferHandle,
  done: (errno: number) => void,
) => void;

/** The permission of one restore. */
export interface RestoreGrant {
  readonly id: string;
  readonly mark: string;
  /** The size of the volume in bytes. */
  readonly size: number;
}

/** A read, write or flush of any length. */
export interface RestoreRequest {
  /** The id of the grant. */
  readonly grant: string;
  readonly kind: RequestKind;
  readonly offset: number;
  readonly length: number;
  /** Copies a part of the data to or from a buffer. It returns false if the client has gone. */
  transfer(buffer: BufferHandle, at: number, length: number): boolean;
  /** Receives the result. */
  done(errno: number): void;
}

interface Part {
  readonly whole: { readonly request: RestoreRequest; left: number; errno: number };
  readonly at: number;
  readonly length: number;
}

/** Divides the requests of a restore into parts that fit the buffers of the volume. */
export class RestoreAccess {
  readonly #keeper: Keeper;
  readonly #io: Pick<VolumeIo, "acquire" | "release">;
  readonly #submit: Submit;
  readonly #waiting: Part[] = [];
  #running = 0;
  #grant: RestoreGrant | null = null;

  constructor(keeper: Keeper, io: VolumeIo, submit: Submit) {
    this.#keeper = keeper;
    this.#io = io;
    this.#submit = submit;
  }

  /** The restore that may write now. Its permission ends when the mark changes. */
  get grant(): RestoreGrant | null {
    const grant = this.#grant;
    return grant !== null && grant.mark === this.#keeper.port.rollback() ? grant : null;
  }

  /** Admits the restore that has set this mark, in place of any earlier one. */
  admit(mark: string): void {
    const { io, port } = this.#keeper;
    this.#grant = { id: io.randomId(), mark, size: port.size() };
  }

  /** Refuses all further requests of the present restore. */
  revoke(): void {
    this.#grant = null;
  }

  /** Queues a request until the next call of `review`. */
  add(request: RestoreRequest): void {
    const whole = { request, left: Math.ceil(request.length / CHUNK_BYTES) || 1, errno: 0 };
    for (let at = 0; at < whole.left * CHUNK_BYTES; at += CHUNK_BYTES) {
      this.#waiting.push({ whole, at, length: Math.min(CHUNK_BYTES, request.length - at) });
    }
  }

  /** Starts the parts for which there are buffers. */
  review(): void {
    while (this.#waiting.length > 0 && this.#running < CHUNKS_AT_ONCE) {
      const { length } = this.#waiting[0]!;
      const buffer = length === 0 ? -1 : this.#io.acquire(length);
      if (length > 0 && buffer < 0) return;
      this.#start(this.#waiting.shift()!, buffer);
    }
  }

  #start({ whole, at, length }: Part, buffer: BufferHandle): void {
    const { grant, kind, offset, transfer, done } = whole.request;
    const finish = (errno: number) => {
      if (kind === RequestKind.Read && errno === 0) transfer(buffer, at, length);
      if (buffer >= 0) this.#io.release(buffer);
      this.#running--;
      whole.errno ||= errno;
      if (--whole.left === 0) done(whole.errno);
    };
    this.#running++;
    if (grant !== this.grant?.id) finish(EPERM);
    else if (kind === RequestKind.Write && !transfer(buffer, at, length)) finish(EPERM);
    else this.#submit(kind, offset + at, length, buffer, finish);
  }
}
