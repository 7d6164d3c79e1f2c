/** Delivers the payload of one WRITE to the buffers that the sink provides. */
import { Views } from "../wire/views.ts";
import type { NbdSink, NbdTarget } from "./sink.ts";

const NO_BYTES = new Uint8Array(0);

/** Counts the data of a WRITE, which go to one target or to one after the other. */
export class Payload {
  readonly target: NbdTarget = { slot: -1, buffer: NO_BYTES, at: 0, length: 0 };
  /** Bytes still to come into the target. */
  left = 0;
  /** Those that are to go elsewhere afterwards. */
  later = 0;
  /** Of what is consumed. */
  #views = new Views(NO_BYTES);

  /** Index in the target's buffer of the next byte. */
  get at(): number {
    return this.target.at + this.target.length - this.left;
  }

  /** So many bytes come, those that fit into the target first. */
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

  /** The target has its part: asks where the next one goes. False: not now, or never. */
  goOn(sink: NbdSink): boolean {
    this.target.length = this.later;
    if (!sink.writeOn(this.target)) return false;
    this.begin(this.later);
    return true;
  }

  /** Nobody takes the rest: so many bytes of it will come. */
  giveUp(): number {
    const { later } = this;
    this.later = 0;
    return later;
  }

  /** Copies what is there of `bytes[start, end)` to where it goes; returns how many bytes that were. */
  copy(bytes: Uint8Array, start: number, end: number): number {
    const count = Math.min(this.left, end - start);
    if (this.#views.bytes !== bytes) this.#views = new Views(bytes);
    this.target.buffer.set(this.#views.at(start, count), this.at);
    return count;
  }

  /** The target has all that was to go there, or nothing more comes. */
  end(): void {
    this.target.buffer = NO_BYTES;
  }
}
