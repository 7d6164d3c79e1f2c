/**
 * Encodes the replies of the transmission phase into the caller's buffers, without allocating. Each
 * encoder returns the number of bytes that it wrote at offset `at`.
 */
import {
  CHUNK_BYTES,
  EXTENDED_CHUNK_BYTES,
  HeaderStyle,
  MAX_EXTENTS,
  MAX_STRING,
  NBD_CMD,
  NBD_MAGIC,
  NBD_REPLY_FLAG_DONE,
  NBD_REPLY_TYPE,
  SIMPLE_REPLY_BYTES,
} from "./constants.ts";
import { MAX_ERROR_MESSAGE_BYTES, NBD_ERROR, type NbdError, nbdErrorMessage } from "./errors.ts";
import type { NbdRequest } from "./requests.ts";

/**
 * The fields of a request that its reply needs. The data plane's request record satisfies this
 * type.
 */
export type NbdReplyTo = Readonly<
  Pick<
    NbdRequest,
    "type" | "cookieHi" | "cookieLo" | "offset" | "offsetHi" | "offsetLo" | "length"
  >
>;

/** The header styles in which replies consist of chunks. */
export type ChunkStyle = HeaderStyle.Structured | HeaderStyle.Extended;

/** Space that {@link encodeReadHeader} may need, in bytes. */
export const REPLY_HEADER_BYTES = EXTENDED_CHUNK_BYTES + 8;

/** Space that {@link encodeReply} may need, in bytes. */
export const REPLY_BYTES = EXTENDED_CHUNK_BYTES + 6 + MAX_ERROR_MESSAGE_BYTES;

const NO_MESSAGE = new Uint8Array(0);

/**
 * Encodes a complete reply without data. An error is sent as a chunk if chunks were negotiated.
 * Success is sent as a simple reply where the protocol allows it. Throws for a successful READ or
 * BLOCK_STATUS, because their replies carry data.
 */
export function encodeReply(
  view: DataView,
  at: number,
  to: NbdReplyTo,
  error: NbdError,
  style: HeaderStyle,
): number {
  if (error !== NBD_ERROR.OK) {
    return style === HeaderStyle.Simple
      ? encodeSimpleReply(view, at, error, to.cookieHi, to.cookieLo)
      : encodeErrorChunk(view, at, to, error, nbdErrorMessage(error), true, style);
  }
  if (to.type === NBD_CMD.READ || to.type === NBD_CMD.BLOCK_STATUS) {
    throw new Error(`a successful reply to NBD command ${to.type} carries data`);
  }
  if (style === HeaderStyle.Extended) return encodeNoneChunk(view, at, to, style);
  return encodeSimpleReply(view, at, error, to.cookieHi, to.cookieLo);
}

/**
 * Encodes the header that precedes `length` bytes of data in the reply to a READ. Send it only when
 * the data is available, because afterwards an error can only be reported by disconnecting. A
 * simple reply, or the reply to a READ with DF, must not be split.
 */
export function encodeReadHeader(
  view: DataView,
  at: number,
  to: NbdReplyTo,
  style: HeaderStyle,
  from = 0,
  length = to.length - from,
): number {
  if (style !== HeaderStyle.Simple) {
    const done = from + length === to.length;
    return encodeDataChunk(view, at, to, to.offset + from, length, done, style);
  }
  if (length !== to.length) throw new Error("a simple reply cannot be cut into chunks");
  return encodeSimpleReply(view, at, NBD_ERROR.OK, to.cookieHi, to.cookieLo);
}

/** Encodes the header of a simple reply. */
export function encodeSimpleReply(
  view: DataView,
  at: number,
  error: NbdError,
  cookieHi: number,
  cookieLo: number,
): number {
  view.setUint32(at, NBD_MAGIC.SIMPLE_REPLY);
  view.setUint32(at + 4, error);
  view.setUint32(at + 8, cookieHi);
  view.setUint32(at + 12, cookieLo);
  return SIMPLE_REPLY_BYTES;
}

/** Encodes a NONE chunk, which ends a structured reply. */
export function encodeNoneChunk(
  view: DataView,
  at: number,
  to: NbdReplyTo,
  style: ChunkStyle = HeaderStyle.Structured,
): number {
  return chunk(view, at, to, NBD_REPLY_TYPE.NONE, 0, true, style);
}

/**
 * Encodes the header of an OFFSET_DATA chunk. The caller sends `length` (≥ 1) bytes of data after
 * it.
 */
export function encodeDataChunk(
  view: DataView,
  at: number,
  to: NbdReplyTo,
  offset: number,
  length: number,
  done: boolean,
  style: ChunkStyle = HeaderStyle.Structured,
): number {
  assertWithin(to, offset, length);
  const next = at + chunk(view, at, to, NBD_REPLY_TYPE.OFFSET_DATA, 8 + length, done, style);
  return next + uint64(view, next, offset) - at;
}

/** The maximum size of a BLOCK_STATUS chunk with this number of extents, in any header style. */
export function blockStatusBytes(extents: number): number {
  return EXTENDED_CHUNK_BYTES + 8 + 16 * extents;
}

/**
 * Encodes the BLOCK_STATUS chunk of one context. `extents` holds (length, status flags) pairs for
 * consecutive ranges starting at `to.offset`, and the first `count` pairs are sent. Set `done` for
 * the last context.
 */
export function encodeBlockStatusChunk(
  view: DataView,
  at: number,
  to: NbdReplyTo,
  contextId: number,
  extents: Uint32Array,
  count: number,
  done: boolean,
  style: ChunkStyle = HeaderStyle.Structured,
): number {
  if (!(count >= 1 && count <= MAX_EXTENTS && 2 * count <= extents.length)) {
    throw new Error(`a block status chunk of ${count} extents`);
  }
  if (style === HeaderStyle.Extended) {
    return extendedBlockStatus(view, at, to, contextId, extents, count, done);
  }
  let next = at + chunk(view, at, to, NBD_REPLY_TYPE.BLOCK_STATUS, 4 + 8 * count, done, style);
  view.setUint32(next, contextId);
  next += 4;
  for (let i = 0; i < 2 * count; i++, next += 4) view.setUint32(next, extents[i]!);
  return next - at;
}

function extendedBlockStatus(
  view: DataView,
  at: number,
  to: NbdReplyTo,
  contextId: number,
  extents: Uint32Array,
  count: number,
  done: boolean,
): number {
  const first = at + EXTENDED_CHUNK_BYTES + 8;
  let next = first;
  for (let i = 0, length = 0; i < count; i++) {
    length += extents[2 * i]!;
    // Merge adjacent extents of equal status. They were split to fit into 32 bits, but this format
    // has 64.
    if (i + 1 < count && extents[2 * i + 1] === extents[2 * i + 3]) continue;
    next += uint64(view, next, length);
    next += uint64(view, next, extents[2 * i + 1]!);
    length = 0;
  }
  const type = NBD_REPLY_TYPE.BLOCK_STATUS_EXT;
  chunk(view, at, to, type, 8 + next - first, done, HeaderStyle.Extended);
  view.setUint32(first - 8, contextId);
  view.setUint32(first - 4, (next - first) / 16);
  return next - at;
}

/** Encodes an ERROR chunk. The human-readable message is UTF-8 of at most 4096 bytes. */
export function encodeErrorChunk(
  view: DataView,
  at: number,
  to: NbdReplyTo,
  error: NbdError,
  message: Uint8Array = NO_MESSAGE,
  done = true,
  style: ChunkStyle = HeaderStyle.Structured,
): number {
  const next = at +
    chunk(view, at, to, NBD_REPLY_TYPE.ERROR, 6 + message.length, done, style);
  return next + errorFields(view, next, error, message) - at;
}

function chunk(
  view: DataView,
  at: number,
  to: NbdReplyTo,
  type: number,
  payload: number,
  done: boolean,
  style: ChunkStyle,
): number {
  const extended = style === HeaderStyle.Extended;
  view.setUint32(at, extended ? NBD_MAGIC.EXTENDED_REPLY : NBD_MAGIC.STRUCTURED_REPLY);
  view.setUint16(at + 4, done ? NBD_REPLY_FLAG_DONE : 0);
  view.setUint16(at + 6, type);
  view.setUint32(at + 8, to.cookieHi);
  view.setUint32(at + 12, to.cookieLo);
  if (!extended) {
    view.setUint32(at + 16, payload);
    return CHUNK_BYTES;
  }
  view.setUint32(at + 16, to.offsetHi);
  view.setUint32(at + 20, to.offsetLo);
  uint64(view, at + 24, payload);
  return EXTENDED_CHUNK_BYTES;
}

function errorFields(view: DataView, at: number, error: NbdError, message: Uint8Array): number {
  if (error === NBD_ERROR.OK) throw new Error("an error chunk without an error");
  if (message.length > MAX_STRING) {
    throw new Error(`an error message of ${message.length} bytes, longer than ${MAX_STRING}`);
  }
  view.setUint32(at, error);
  view.setUint16(at + 4, message.length);
  for (let i = 0; i < message.length; i++) view.setUint8(at + 6 + i, message[i]!);
  return 6 + message.length;
}

function uint64(view: DataView, at: number, value: number): number {
  view.setUint32(at, Math.floor(value / 0x1_0000_0000));
  view.setUint32(at + 4, value >>> 0);
  return 8;
}

function assertWithin(to: NbdReplyTo, offset: number, length: number): void {
  if (!(length >= 1 && offset >= to.offset && offset + length <= to.offset + to.length)) {
    throw new Error(
      `a chunk [${offset}, +${length}) outside of its request [${to.offset}, +${to.length})`,
    );
  }
}
