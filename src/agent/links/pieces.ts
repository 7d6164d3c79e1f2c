/**
 * Keeps a heartbeat link working despite an MTU mismatch, where long datagrams are lost and only
 * short ones arrive. An end that stops receiving datagrams sends a minimal request for pieces. It does
 * so only for a few seconds, or when it is asked itself, because an older version counts the request
 * as foreign traffic. The other end then also sends each long datagram in pieces. Whole datagrams are
 * always sent too, and the arrival of one ends the requests. A reassembled datagram is authenticated
 * like any other.
 *
 * ```
 * offset size
 *  0     4   magic "BSCP"
 *  4     4   which datagram, any number
 *  8     1   index of the piece
 *  9     1   how many there are; 0: none, this asks for pieces
 * 10         its bytes
 * ```
 */

/** What every path takes: packets of 1280 bytes (RFC 8200), less the headers of IPv6 and UDP. */
export const SHORT_DATAGRAM = 1232;
const MAGIC = 0x42534350;
const HEADER = 10;
const PIECE = SHORT_DATAGRAM - HEADER;
/** It is asked for pieces for so long, from the silence or the last datagram in pieces on, milliseconds. */
const ASKING = 10_000;
/** Who was asked gives pieces for so long. */
const GIVING = 3000;
/** Datagrams of which pieces are kept. */
const OPEN = 4;

/** One end of the path between two links. Times are monotonic milliseconds. */
export class Pieces {
  readonly #silence: number;
  #id = Math.floor(Math.random() * 2 ** 32);
  /** When something came whole, or was put together. */
  #heardAt: number;
  /** The other end has long ones: that a short one came shows nothing. */
  #long = false;
  /** When a long one came whole. */
  #longAt = -Infinity;
  /** When one was put together that had not come whole. */
  #joinedAt = -Infinity;
  #givingUntil = -Infinity;
  /** By number of the datagram, oldest first. */
  readonly #open = new Map<number, (Uint8Array | undefined)[]>();

  /** After so much `silence`, milliseconds, it asks for pieces. */
  constructor(silence: number, now: number) {
    this.#silence = silence;
    this.#heardAt = now;
  }

  /** Whether long datagrams of the other end come in pieces only. */
  isNarrow(now: number): boolean {
    return now < this.#joinedAt + GIVING;
  }

  /** What is to be sent for a datagram. */
  split(datagram: Uint8Array, now: number): readonly Uint8Array[] {
    const all = [datagram];
    if (this.#asks(now)) all.push(piece(0, 0, 0, new Uint8Array(0)));
    if (datagram.length <= SHORT_DATAGRAM || now >= this.#givingUntil) return all;
    this.#id = (this.#id + 1) >>> 0;
    const count = Math.ceil(datagram.length / PIECE);
    for (let i = 0; i < count; i++) {
      all.push(piece(this.#id, i, count, datagram.subarray(i * PIECE, (i + 1) * PIECE)));
    }
    return all;
  }

  /** The datagram that came, or is complete with this piece; null: there is none. */
  join(datagram: Uint8Array, now: number): Uint8Array | null {
    const view = new DataView(datagram.buffer, datagram.byteOffset, datagram.length);
    if (!isPiece(datagram)) {
      if (datagram.length > SHORT_DATAGRAM) {
        this.#long = true;
        this.#longAt = now;
        this.#joinedAt = -Infinity;
      }
      if (datagram.length > SHORT_DATAGRAM || !this.#long) this.#heardAt = now;
      return datagram;
    }
    const [id, index, count] = [view.getUint32(4), view.getUint8(8), view.getUint8(9)];
    if (count === 0) {
      this.#givingUntil = now + GIVING;
      return null;
    }
    const whole = this.#keep(id, index, count, datagram.subarray(HEADER));
    // The other end gives pieces for some time after whole ones arrive again.
    if (whole !== null && now - this.#longAt > this.#silence) {
      this.#long = true;
      this.#heardAt = this.#joinedAt = now;
    }
    return whole;
  }

  #asks(now: number): boolean {
    if (now < this.#joinedAt + ASKING) return true;
    const silent = now - this.#heardAt;
    if (silent >= ASKING) this.#long = false;
    return silent > this.#silence && (silent < ASKING || now < this.#givingUntil);
  }

  #keep(id: number, index: number, count: number, bytes: Uint8Array): Uint8Array | null {
    const parts = this.#open.get(id) ?? new Array<undefined>(count).fill(undefined);
    if (index >= parts.length || bytes.length > PIECE) return null;
    parts[index] = bytes.slice();
    this.#open.set(id, parts);
    for (const old of this.#open.keys()) {
      if (this.#open.size <= OPEN) break;
      this.#open.delete(old);
    }
    const there = parts.filter((part) => part !== undefined);
    if (there.length < parts.length) return null;
    this.#open.delete(id);
    const whole = new Uint8Array(there.reduce((sum, part) => sum + part.length, 0));
    let at = 0;
    for (const part of there) {
      whole.set(part, at);
      at += part.length;
    }
    return whole;
  }
}

/** Whether it is one, or asks for them. */
export function isPiece(datagram: Uint8Array): boolean {
  const view = new DataView(datagram.buffer, datagram.byteOffset, datagram.length);
  return datagram.length >= HEADER && view.getUint32(0) === MAGIC;
}

function piece(id: number, index: number, count: number, bytes: Uint8Array): Uint8Array {
  const datagram = new Uint8Array(HEADER + bytes.length);
  const view = new DataView(datagram.buffer);
  view.setUint32(0, MAGIC);
  view.setUint32(4, id);
  view.setUint8(8, index);
  view.setUint8(9, count);
  datagram.set(bytes, HEADER);
  return datagram;
}
