/**
 * Frames datagrams on a serial line with SLIP (RFC 1055). Corrupted datagrams are also passed on,
 * because the receiver authenticates them.
 */

const END = 0xc0;
const ESCAPE = 0xdb;
const ESCAPED_END = 0xdc;
const ESCAPED_ESCAPE = 0xdd;

/** Escapes and delimits a datagram for the serial line. */
export function encodeSlip(datagram: Uint8Array): Uint8Array<ArrayBuffer> {
  // A leading END separates the datagram from any preceding line noise.
  const line = [END];
  for (const byte of datagram) {
    if (byte === END) line.push(ESCAPE, ESCAPED_END);
    else if (byte === ESCAPE) line.push(ESCAPE, ESCAPED_ESCAPE);
    else line.push(byte);
  }
  line.push(END);
  return new Uint8Array(line);
}

/** Extracts datagrams from a byte stream that arrives in chunks of any size. */
export class SlipReader {
  readonly #datagram: Uint8Array;
  #length = 0;
  #escaped = false;

  /** Datagrams longer than `longest` bytes are dropped as noise. */
  constructor(longest: number) {
    this.#datagram = new Uint8Array(longest);
  }

  /** Returns the datagrams that these bytes complete. */
  read(bytes: Uint8Array): Uint8Array[] {
    const complete: Uint8Array[] = [];
    for (const byte of bytes) {
      if (byte === END) {
        if (this.#length > 0 && this.#length <= this.#datagram.length) {
          complete.push(this.#datagram.slice(0, this.#length));
        }
        this.#length = 0;
        this.#escaped = false;
      } else if (byte === ESCAPE && !this.#escaped) {
        this.#escaped = true;
      } else {
        this.#append(this.#escaped ? unescape(byte) : byte);
        this.#escaped = false;
      }
    }
    return complete;
  }

  #append(byte: number): void {
    if (this.#length < this.#datagram.length) this.#datagram[this.#length] = byte;
    this.#length = Math.min(this.#length + 1, this.#datagram.length + 1);
  }
}

function unescape(byte: number): number {
  if (byte === ESCAPED_END) return END;
  return byte === ESCAPED_ESCAPE ? ESCAPE : byte;
}
