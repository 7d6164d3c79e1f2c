/**
 * Parses and builds the messages of the link's challenge. `link_auth.ts` describes their layout.
 */
import { Buffer } from "node:buffer";

const MAGIC = 0x42534c4b;
const HEADER_BYTES = 8;
/** The length of a proof, which is an HMAC-SHA256. */
export const PROOF_BYTES = 32;
/** The length of the hash of the cluster name. */
export const CLUSTER_BYTES = 8;
const MAX_PAYLOAD = 1024;
/** The maximum length of a name in bytes, because the length is encoded in one byte. */
export const NAME_MAX = 255;

export const enum Type {
  Hello = 1,
  Challenge = 2,
  Proof = 3,
  Refused = 4,
}

/**
 * The reasons for refusing a link. The code in a REFUSED message is the position in this list,
 * starting at 1.
 */
export const REASONS = [
  "protocol",
  "version",
  "cluster",
  "key",
  "volume",
  "node",
  "self",
  "proof",
  "encryption",
] as const;

/** The check that failed, according to the side that refused the link. */
export type LinkRefusal = typeof REASONS[number];

/** Thrown by a message handler to refuse the link. */
export class Refusal extends Error {
  constructor(readonly reason: LinkRefusal, readonly detail: string) {
    super(detail);
  }
}

/** One whole message, header included. */
export interface MessageBytes {
  readonly type: number;
  readonly whole: Uint8Array;
}

/**
 * Returns the first message in the buffer, or undefined if it is incomplete. Throws {@linkcode
 * Refusal} as soon as the bytes cannot begin a valid message.
 */
export function takeMessage(buffer: Uint8Array): MessageBytes | undefined {
  const magic = uint32(MAGIC);
  if (magic.some((byte, at) => at < buffer.length && buffer[at] !== byte)) {
    throw new Refusal("protocol", "the peer does not use the bascule replication protocol");
  }
  if (buffer.length < HEADER_BYTES) return undefined;
  const view = new DataView(buffer.buffer, buffer.byteOffset);
  const size = view.getUint16(6);
  if (size > MAX_PAYLOAD || view.getUint8(5) !== 0) {
    throw new Refusal("protocol", `a message has ${size} bytes, but the limit is ${MAX_PAYLOAD}`);
  }
  const end = HEADER_BYTES + size;
  if (buffer.length < end) return undefined;
  return { type: view.getUint8(4), whole: buffer.subarray(0, end) };
}

/**
 * Reads the payload of one message, in which numbers are big-endian. Malformed input throws
 * {@linkcode Refusal}.
 */
export class Reader {
  /** Offset of the next byte in the whole message. */
  at = HEADER_BYTES;
  readonly #bytes: Uint8Array;

  constructor(whole: Uint8Array) {
    this.#bytes = whole;
  }

  bytes(size: number): Uint8Array {
    const end = this.at + size;
    if (end > this.#bytes.length) throw new Refusal("protocol", "a message is truncated");
    const found = this.#bytes.subarray(this.at, end);
    this.at = end;
    return found;
  }

  uint8(): number {
    return this.bytes(1)[0]!;
  }

  uint16(): number {
    return this.uint8() * 0x100 + this.uint8();
  }

  uint32(): number {
    return this.uint16() * 0x1_0000 + this.uint16();
  }

  /** Reads a name with a one-byte length prefix. */
  name(): string {
    const bytes = this.bytes(this.uint8());
    if (bytes.length === 0) throw new Refusal("protocol", "a name is empty");
    try {
      return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    } catch {
      throw new Refusal("protocol", "a name is not valid UTF-8");
    }
  }

  /** Checks that the whole payload has been read. */
  end(): void {
    if (this.at !== this.#bytes.length) throw new Refusal("protocol", "a message is too long");
  }
}

/** The output of a handshake step that has nothing to send. */
export const NOTHING = new Uint8Array(0);

/**
 * Builds a message from its parts. A numeric part adds to the declared length, for bytes that the
 * caller appends later.
 */
export function message(type: Type, ...parts: readonly (Uint8Array | number)[]): Uint8Array {
  const known = parts.filter((part) => typeof part !== "number");
  const announced = parts.reduce<number>(
    (sum, part) => sum + (typeof part === "number" ? part : part.length),
    0,
  );
  return Buffer.concat([uint32(MAGIC), Uint8Array.of(type, 0), uint16(announced), ...known]);
}

/** Encodes a name with a one-byte length prefix. */
export function prefixed(text: string): Uint8Array {
  const bytes = encode(text);
  return Buffer.concat([Uint8Array.of(bytes.length), bytes]);
}

/** Encodes text as UTF-8. */
export function encode(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function uint16(value: number): Uint8Array {
  return Uint8Array.of(value >>> 8, value);
}

/** Encodes a number as four big-endian bytes. */
export function uint32(value: number): Uint8Array {
  return Uint8Array.of(value >>> 24, value >>> 16, value >>> 8, value);
}
