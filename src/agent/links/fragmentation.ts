/**
 * Keeps a heartbeat link working despite an MTU mismatch, where long datagrams are lost and only
 * short ones arrive. An end that stops receiving datagrams sends a minimal request for fragments. It does
 * so only for a few seconds, or when it is asked itself, because a peer that is down needs none.
 * The other end then also sends each long datagram in fragments. Whole datagrams are
 * always sent too, and the arrival of one ends the requests. A reassembled datagram is authenticated
 * like any other.
 *
 * ```
 * offset size
 *  0     4   magic "BSCP"
 *  4     4   datagram id, arbitrary
 *  8     1   index of the fragment
 *  9     1   number of fragments; 0 in a request for fragments
 * 10         payload
 * ```
 */

/**
 * The largest datagram that every path carries: 1280 bytes (RFC 8200) minus the IPv6 and UDP
 * headers.
 */
export const SHORT_DATAGRAM = 1232;
const MAGIC = 0x42534350;
const HEADER = 10;
const FRAGMENT_BYTES = SHORT_DATAGRAM - HEADER;
/**
 * Fragments are requested for this many milliseconds after the link falls silent, or after the last
 * reassembly.
 */
const REQUEST_PERIOD_MS = 10_000;
/** Fragments are sent for this many milliseconds after the peer has requested them. */
const FRAGMENT_PERIOD_MS = 3000;
/** The maximum number of partly reassembled datagrams. */
const MAX_INCOMPLETE = 4;

/**
 * Fragments and reassembles the datagrams exchanged with one peer address. Times are monotonic
 * milliseconds.
 */
export class Fragmenter {
  silence: number;
  #id = Math.floor(Math.random() * 2 ** 32);
  /** When a datagram last arrived, either whole or reassembled. */
  #heardAt: number;
  /**
   * Whether the peer sends long datagrams. If so, the arrival of a short one does not prove that
   * the path works.
   */
  #long = false;
  /** When a long datagram last arrived whole. */
  #longAt = -Infinity;
  /** When a datagram that had not arrived whole was last reassembled. */
  #joinedAt = -Infinity;
  #fragmentUntil = -Infinity;
  /** The fragments received so far, by datagram id, oldest first. */
  readonly #open = new Map<number, (Uint8Array | undefined)[]>();

  /** @param silence the milliseconds of silence after which fragments are requested */
  constructor(silence: number, now: number) {
    this.silence = silence;
    this.#heardAt = now;
  }

  /** Whether the peer's long datagrams arrive only as fragments. */
  isNarrow(now: number): boolean {
    return now < this.#joinedAt + FRAGMENT_PERIOD_MS;
  }

  /**
   * Returns the packets to send: the datagram itself and, if needed, a request for fragments and
   * the datagram's fragments.
   */
  split(datagram: Uint8Array, now: number, unasked = false): readonly Uint8Array[] {
    const all = [datagram];
    if (this.#wantsFragments(now)) all.push(encodeFragment(0, 0, 0, new Uint8Array(0)));
    if (datagram.length <= SHORT_DATAGRAM || now >= this.#fragmentUntil && !unasked) return all;
    this.#id = (this.#id + 1) >>> 0;
    const count = Math.ceil(datagram.length / FRAGMENT_BYTES);
    for (let i = 0; i < count; i++) {
      all.push(
        encodeFragment(
          this.#id,
          i,
          count,
          datagram.subarray(i * FRAGMENT_BYTES, (i + 1) * FRAGMENT_BYTES),
        ),
      );
    }
    return all;
  }

  /** Processes an incoming packet. Returns the complete datagram, or null if there is none yet. */
  join(datagram: Uint8Array, now: number): Uint8Array | null {
    const view = new DataView(datagram.buffer, datagram.byteOffset, datagram.length);
    if (!isFragment(datagram)) {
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
      this.#fragmentUntil = now + FRAGMENT_PERIOD_MS;
      return null;
    }
    const whole = this.#keep(id, index, count, datagram.subarray(HEADER));
    // The peer keeps sending fragments for a while after whole datagrams get through again.
    if (whole !== null && now - this.#longAt > this.silence) {
      this.#long = true;
      this.#heardAt = this.#joinedAt = now;
    }
    return whole;
  }

  #wantsFragments(now: number): boolean {
    if (now < this.#joinedAt + REQUEST_PERIOD_MS) return true;
    const silent = now - this.#heardAt;
    if (silent >= REQUEST_PERIOD_MS) this.#long = false;
    return silent > this.silence && (silent < REQUEST_PERIOD_MS || now < this.#fragmentUntil);
  }

  #keep(id: number, index: number, count: number, bytes: Uint8Array): Uint8Array | null {
    const parts = this.#open.get(id) ?? new Array<undefined>(count).fill(undefined);
    if (index >= parts.length || bytes.length > FRAGMENT_BYTES) return null;
    parts[index] = bytes.slice();
    this.#open.set(id, parts);
    for (const old of this.#open.keys()) {
      if (this.#open.size <= MAX_INCOMPLETE) break;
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

/** Whether a packet is a fragment or a request for fragments. */
function isFragment(datagram: Uint8Array): boolean {
  const view = new DataView(datagram.buffer, datagram.byteOffset, datagram.length);
  return datagram.length >= HEADER && view.getUint32(0) === MAGIC;
}

function encodeFragment(id: number, index: number, count: number, bytes: Uint8Array): Uint8Array {
  const datagram = new Uint8Array(HEADER + bytes.length);
  const view = new DataView(datagram.buffer);
  view.setUint32(0, MAGIC);
  view.setUint32(4, id);
  view.setUint8(8, index);
  view.setUint8(9, count);
  datagram.set(bytes, HEADER);
  return datagram;
}
