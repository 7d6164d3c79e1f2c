/** Parses and builds the short messages of the handshake, where allocation is allowed. */
import { MAX_STRING } from "./constants.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Reads big-endian fields from a message. After a read past the end, all values are 0. */
export class Reader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;
  #intact = true;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** True if every read so far was within the message and every string was valid. */
  get intact(): boolean {
    return this.#intact;
  }

  /** True if the message is intact and has been read to its end. */
  get complete(): boolean {
    return this.#intact && this.#at === this.#bytes.length;
  }

  /** The number of unread bytes. */
  get left(): number {
    return this.#bytes.length - this.#at;
  }

  uint16(): number {
    return this.#take(2) ? this.#view.getUint16(this.#at - 2) : 0;
  }

  uint32(): number {
    return this.#take(4) ? this.#view.getUint32(this.#at - 4) : 0;
  }

  /** The result is exact only below 2^53. */
  uint64(): number {
    const high = this.uint32();
    return high * 0x1_0000_0000 + this.uint32();
  }

  /** Reads a string, which must be UTF-8 without NUL and at most {@link MAX_STRING} bytes long. */
  string(length: number): string {
    if (length > MAX_STRING) this.#intact = false;
    if (!this.#take(length)) return "";
    const text = decodeString(this.#bytes.subarray(this.#at - length, this.#at));
    if (text === undefined) this.#intact = false;
    return text ?? "";
  }

  #take(length: number): boolean {
    if (!this.#intact || length > this.left) {
      this.#intact = false;
      return false;
    }
    this.#at += length;
    return true;
  }
}

/** Returns undefined if the string is too long, contains NUL or is not valid UTF-8. */
export function decodeString(bytes: Uint8Array): string | undefined {
  if (bytes.length > MAX_STRING || bytes.includes(0)) return undefined;
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

export function encodeString(text: string): Uint8Array {
  return encoder.encode(text);
}

/** Builds a message of big-endian fields. */
export class Writer {
  #bytes = new Uint8Array(64);
  #view = new DataView(this.#bytes.buffer);
  #length = 0;

  uint16(value: number): this {
    const at = this.#extend(2);
    this.#view.setUint16(at, value);
    return this;
  }

  uint32(value: number): this {
    const at = this.#extend(4);
    this.#view.setUint32(at, value);
    return this;
  }

  /** The value must be a safe integer. */
  uint64(value: number): this {
    return this.uint32(Math.floor(value / 0x1_0000_0000)).uint32(value >>> 0);
  }

  /** Appends a 64-bit value that is given as its high and low 32 bits. */
  halves(pair: readonly [number, number]): this {
    return this.uint32(pair[0]).uint32(pair[1]);
  }

  bytes(bytes: Uint8Array): this {
    const at = this.#extend(bytes.length);
    this.#bytes.set(bytes, at);
    return this;
  }

  zeroes(count: number): this {
    this.#extend(count);
    return this;
  }

  /** Returns the message and resets the writer. */
  takeMessage(): Uint8Array<ArrayBuffer> {
    const message = this.#bytes.slice(0, this.#length);
    this.#bytes.fill(0, 0, this.#length);
    this.#length = 0;
    return message;
  }

  /** Reserves `count` more bytes and returns their offset. This may replace the buffer. */
  #extend(count: number): number {
    const at = this.#length;
    this.#length += count;
    if (this.#length > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(this.#length, 2 * this.#bytes.length));
      larger.set(this.#bytes.subarray(0, at));
      this.#bytes = larger;
      this.#view = new DataView(larger.buffer);
    }
    return at;
  }
}
