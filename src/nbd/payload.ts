/** Delivers the payload of one WRITE to the buffers that the sink provides. */
import { Views } from "../wire/views.ts";
import type { NbdSink, NbdTarget } from "./sink.ts";

const NO_BYTES = new Uint8Array(0);

/**
 * Tracks the reception of a WRITE payload, which can be spread over several consecutive targets.
 */
export class Payload {
  readonly target: NbdTarget = { slot: -1, buffer: NO_BYTES, at: 0, length: 0 };
  /** The number of bytes that the current target has yet to receive. */
  left = 0;
  /** The number of bytes that will go to later targets. */
  later = 0;
  /** Cached views of the input buffer. */
  #views = new Views(NO_BYTES);

  /** Index in the target's buffer of the next byte. */
  get at(): number {
    return this.target.at + this.target.length - this.left;
  }

  /** Starts filling the current target. `bytes` is the remaining length of the whole payload. */
  begin(bytes: number): void {
    const { at, length, buffer } = this.target;
    if (!(at >= 0 && length > 0 && length <= bytes && at + length <= buffer.length)) {
      throw new Error(
        `${length} of ${bytes} payload bytes do not fit at ${at} of ${buffer.length}`,
      );
    }
    this.left = length;
    this.later = bytes - length;
  }

  /** Asks the sink for the next target. Returns false if the sink defers or rejects the request. */
  nextTarget(sink: NbdSink): boolean {
    this.target.length = this.later;
    if (!sink.continueWrite(this.target)) return false;
    this.begin(this.later);
    return true;
  }

  /** Abandons the rest of the payload, and returns the number of bytes to discard. */
  abandon(): number {
    const { later } = this;
    this.later = 0;
    return later;
  }

  /**
   * Copies as much of `bytes[start, end)` as fits into the target, and returns the number of bytes.
   */
  copy(bytes: Uint8Array, start: number, end: number): number {
    const count = Math.min(this.left, end - start);
    if (this.#views.bytes !== bytes) this.#views = new Views(bytes);
    this.target.buffer.set(this.#views.at(start, count), this.at);
    return count;
  }

  /** Drops the reference to the target's buffer, when it is full or the connection ends. */
  end(): void {
    this.target.buffer = NO_BYTES;
  }
}
