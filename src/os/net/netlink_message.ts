/**
 * Encodes and decodes netlink messages (netlink(7), RFC 3549). A message has a header, a fixed
 * part, and type-length-value attributes that are padded to four bytes. Integers are in host byte
 * order, which is little-endian.
 *
 * @module
 */

/** Message flags. */
export const NLM_F = {
  REQUEST: 0x1,
  ACK: 0x4,
  DUMP_INTERRUPTED: 0x10,
  REPLACE: 0x100,
  DUMP: 0x300,
  CREATE: 0x400,
} as const;

/** Message types of every netlink protocol. */
export const NLMSG = { ERROR: 2, DONE: 3 } as const;

/** The attribute of an extended acknowledgement that holds the kernel's error message. */
const NLMSGERR_ATTR_MSG = 1;
/** The flag that marks an acknowledgement which is followed by attributes. */
const NLM_F_ACK_TLVS = 0x200;
/** Set in an acknowledgement that echoes only the header of the request. */
const NLM_F_CAPPED = 0x100;
const HEADER = 16;
/** Removes the nesting and byte-order flags from an attribute's type. */
const NLA_TYPE_MASK = 0x3fff;

export type Attribute = readonly [type: number, value: Uint8Array];

export interface NetlinkMessage {
  readonly type: number;
  readonly flags: number;
  readonly sequence: number;
  /** The bytes after the netlink header. */
  readonly body: Uint8Array<ArrayBuffer>;
}

const decoder = new TextDecoder();
const align4 = (length: number) => (length + 3) & ~3;

/** Little-endian bytes of a 32-bit number. */
export function u32(value: number): Uint8Array {
  return Uint8Array.of(value, value >>> 8, value >>> 16, value >>> 24);
}

/** Reads a little-endian 32-bit number. A DataView would first move a small array off the heap. */
export function readU32(bytes: Uint8Array, at = 0): number {
  return (bytes[at]! | bytes[at + 1]! << 8 | bytes[at + 2]! << 16 | bytes[at + 3]! << 24) >>> 0;
}

/** Little-endian bytes of a number of up to 64 bits. */
export function u64(value: number): Uint8Array {
  return new Uint8Array(BigUint64Array.of(BigInt(value)).buffer);
}

/** Encodes attributes as the value of a nested attribute. */
export function nest(attributes: readonly Attribute[]): Uint8Array {
  return encodeMessage(0, 0, 0, new Uint8Array(0), attributes).subarray(HEADER);
}

export function encodeMessage(
  type: number,
  flags: number,
  sequence: number,
  fixed: Uint8Array,
  attributes: readonly Attribute[],
): Uint8Array<ArrayBuffer> {
  let length = HEADER + align4(fixed.length);
  for (const [, value] of attributes) length += align4(4 + value.length);
  const bytes = new Uint8Array(length);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, length, true);
  view.setUint16(4, type, true);
  view.setUint16(6, flags, true);
  view.setUint32(8, sequence, true);
  bytes.set(fixed, HEADER);
  let at = HEADER + align4(fixed.length);
  for (const [attribute, value] of attributes) {
    view.setUint16(at, 4 + value.length, true);
    view.setUint16(at + 2, attribute, true);
    bytes.set(value, at + 4);
    at += align4(4 + value.length);
  }
  return bytes;
}

/** Split a datagram into messages that share its memory. Throws an Error when the lengths do not add up. */
export function decodeMessages(datagram: Uint8Array<ArrayBuffer>): NetlinkMessage[] {
  const view = new DataView(datagram.buffer, datagram.byteOffset, datagram.byteLength);
  const messages: NetlinkMessage[] = [];
  for (let at = 0; at + HEADER <= datagram.length;) {
    const length = view.getUint32(at, true);
    if (length < HEADER || at + length > datagram.length) {
      throw new Error(
        `netlink: invalid message length ${length} at byte ${at} of ${datagram.length}`,
      );
    }
    messages.push({
      type: view.getUint16(at + 4, true),
      flags: view.getUint16(at + 6, true),
      sequence: view.getUint32(at + 8, true),
      body: datagram.subarray(at + HEADER, at + length),
    });
    at += align4(length);
  }
  return messages;
}

/**
 * Decodes the attributes that follow the fixed part. If a type is repeated, the last value is used.
 *
 * @param only the types that are needed, by default all
 */
export function decodeAttributes(
  body: Uint8Array<ArrayBuffer>,
  fixedLength: number,
  only?: readonly number[],
): Map<number, Uint8Array<ArrayBuffer>> {
  const attributes = new Map<number, Uint8Array<ArrayBuffer>>();
  for (let at = align4(fixedLength); at + 4 <= body.length;) {
    const length = readU32(body, at) & 0xffff;
    if (length < 4 || at + length > body.length) {
      throw new Error(
        `netlink: invalid attribute length ${length} at byte ${at} of ${body.length}`,
      );
    }
    const type = readU32(body, at) >>> 16 & NLA_TYPE_MASK;
    if (only?.includes(type) ?? true) attributes.set(type, body.slice(at + 4, at + length));
    at += align4(length);
  }
  return attributes;
}

/** A string attribute without its terminating zero. */
export function decodeString(value: Uint8Array): string {
  const end = value.indexOf(0);
  return decoder.decode(end < 0 ? value : value.subarray(0, end));
}

/**
 * Returns the errno of an acknowledgement, which is 0 on success, and the error message that newer
 * kernels add.
 */
export function decodeAcknowledgement(
  message: NetlinkMessage,
): { readonly errno: number; readonly text: string } {
  const { body, flags } = message;
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength);
  const errno = -view.getInt32(0, true);
  if ((flags & NLM_F_ACK_TLVS) === 0) return { errno, text: "" };
  const repeated = (flags & NLM_F_CAPPED) !== 0 ? HEADER : view.getUint32(4, true);
  const text = decodeAttributes(body, 4 + repeated).get(NLMSGERR_ATTR_MSG);
  return { errno, text: text === undefined ? "" : decodeString(text) };
}
