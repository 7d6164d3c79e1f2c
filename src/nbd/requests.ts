/** The header fields and the validation of requests in the transmission phase. */
import {
  EXTENDED_REQUEST_BYTES,
  HeaderStyle,
  NBD_CMD,
  NBD_CMD_FLAG,
  NBD_FLAG,
  NBD_MAGIC,
  REQUEST_BYTES,
} from "./constants.ts";
import { NBD_ERROR, type NbdError } from "./errors.ts";
import type { NbdContext, NbdNegotiated } from "./types.ts";

/** The context mask of a BLOCK_STATUS request that has no filter. */
const ALL_CONTEXTS = 0x7fffffff;

/** The fields of a request. A session reuses one instance for all requests. */
export class NbdRequest {
  /** One of {@link NBD_CMD}. */
  type = 0;
  /** A combination of {@link NBD_CMD_FLAG} bits. */
  flags = 0;
  /** The client's opaque cookie, most significant half. */
  cookieHi = 0;
  /** The client's opaque cookie, least significant half. */
  cookieLo = 0;
  /** The offset in bytes. It is exact below 2^53, and larger values exceed every export anyway. */
  offset = 0;
  /**
   * The high 32 bits of the offset. Extended replies must echo the offset exactly, even above 2^53.
   */
  offsetHi = 0;
  /** The low 32 bits of the offset. */
  offsetLo = 0;
  /** The length in bytes. It has 32 bits, or 64 with extended headers, and is exact below 2^53. */
  length = 0;
  /**
   * The number of bytes after the header, which are the data of a WRITE or the filter of a
   * BLOCK_STATUS.
   */
  payload = 0;
  /** The contexts that a BLOCK_STATUS requests. Bit n stands for the nth negotiated context. */
  contexts = 0;

  /** Parses the compact header at `at`. Returns false if the magic number is wrong. */
  parse(bytes: Uint8Array, at: number): boolean {
    if (uint32(bytes, at) !== NBD_MAGIC.REQUEST) return false;
    this.flags = uint16(bytes, at + 4);
    this.type = uint16(bytes, at + 6);
    this.cookieHi = uint32(bytes, at + 8);
    this.cookieLo = uint32(bytes, at + 12);
    this.offsetHi = uint32(bytes, at + 16);
    this.offsetLo = uint32(bytes, at + 20);
    this.offset = this.offsetHi * 0x1_0000_0000 + this.offsetLo;
    this.length = uint32(bytes, at + 24);
    this.payload = this.type === NBD_CMD.WRITE ? this.length : 0;
    this.contexts = ALL_CONTEXTS;
    return true;
  }

  /** Parses the extended header at `at`. Returns false if the magic number is wrong. */
  parseExtended(bytes: Uint8Array, at: number): boolean {
    if (uint32(bytes, at) !== NBD_MAGIC.EXTENDED_REQUEST) return false;
    this.flags = uint16(bytes, at + 4);
    this.type = uint16(bytes, at + 6);
    this.cookieHi = uint32(bytes, at + 8);
    this.cookieLo = uint32(bytes, at + 12);
    this.offsetHi = uint32(bytes, at + 16);
    this.offsetLo = uint32(bytes, at + 20);
    this.offset = this.offsetHi * 0x1_0000_0000 + this.offsetLo;
    this.length = uint32(bytes, at + 24) * 0x1_0000_0000 + uint32(bytes, at + 28);
    // The client of QEMU 10 omits the flag from its writes, and the server of QEMU accepts that.
    const hasPayload = this.type === NBD_CMD.WRITE || (this.flags & NBD_CMD_FLAG.PAYLOAD_LEN) !== 0;
    this.payload = hasPayload ? this.length : 0;
    this.contexts = ALL_CONTEXTS;
    return true;
  }

  /**
   * Parses the payload of a BLOCK_STATUS, which holds the length of the range and the IDs of the
   * requested contexts. Returns false if it is malformed, or if an ID is duplicated or not in
   * `selected`.
   */
  filter(payload: Uint8Array, selected: readonly NbdContext[]): boolean {
    const ids = (payload.length - 8) / 4;
    if (!Number.isInteger(ids) || ids < 1) return false;
    this.length = uint32(payload, 0) * 0x1_0000_0000 + uint32(payload, 4);
    this.contexts = 0;
    for (let i = 0; i < ids; i++) {
      const id = uint32(payload, 8 + 4 * i);
      const index = selected.findIndex((context) => context.id === id);
      if (index < 0 || (this.contexts & (1 << index)) !== 0) return false;
      this.contexts |= 1 << index;
    }
    return true;
  }
}

/** Fields of a request to encode; the cookie's halves are opaque. */
export type NbdRequestFields = Readonly<
  Pick<NbdRequest, "type" | "flags" | "cookieHi" | "cookieLo" | "offset" | "length">
>;

/** Write an extended request header; returns its length, {@link EXTENDED_REQUEST_BYTES}. */
export function encodeExtendedRequest(
  view: DataView,
  at: number,
  request: NbdRequestFields,
): number {
  view.setUint32(at, NBD_MAGIC.EXTENDED_REQUEST);
  view.setUint16(at + 4, request.flags);
  view.setUint16(at + 6, request.type);
  view.setUint32(at + 8, request.cookieHi);
  view.setUint32(at + 12, request.cookieLo);
  view.setUint32(at + 16, Math.floor(request.offset / 0x1_0000_0000));
  view.setUint32(at + 20, request.offset >>> 0);
  view.setUint32(at + 24, Math.floor(request.length / 0x1_0000_0000));
  view.setUint32(at + 28, request.length >>> 0);
  return EXTENDED_REQUEST_BYTES;
}

/** Write a request header at `at`; returns its length, {@link REQUEST_BYTES}. */
export function encodeRequest(view: DataView, at: number, request: NbdRequestFields): number {
  view.setUint32(at, NBD_MAGIC.REQUEST);
  view.setUint16(at + 4, request.flags);
  view.setUint16(at + 6, request.type);
  view.setUint32(at + 8, request.cookieHi);
  view.setUint32(at + 12, request.cookieLo);
  view.setUint32(at + 16, Math.floor(request.offset / 0x1_0000_0000));
  view.setUint32(at + 20, request.offset >>> 0);
  view.setUint32(at + 24, request.length);
  return REQUEST_BYTES;
}

interface CommandRule {
  /** The transmission flag that the command requires, or 0 if it is always available. */
  readonly needs: number;
  /** The command flags that are valid for this command, in addition to FUA. */
  readonly flags: number;
  /** Whether the command modifies data, and is therefore refused on a read-only export. */
  readonly writes: boolean;
  /** True if the request or its reply transfers `length` bytes of data. */
  readonly carriesData: boolean;
  /** The error for a request that extends beyond the end of the export. */
  readonly pastEnd: NbdError;
}

function rule(fields: Partial<CommandRule>): CommandRule {
  return {
    needs: 0,
    flags: 0,
    writes: false,
    carriesData: false,
    pastEnd: NBD_ERROR.EINVAL,
    ...fields,
  };
}

/** Indexed by command number. FLUSH and DISC have no range and are handled separately. */
const RULES: readonly (CommandRule | undefined)[] = Object.assign(new Array(8).fill(undefined), {
  [NBD_CMD.READ]: rule({ flags: NBD_CMD_FLAG.DF, carriesData: true }),
  [NBD_CMD.WRITE]: rule({
    flags: NBD_CMD_FLAG.PAYLOAD_LEN,
    writes: true,
    carriesData: true,
    pastEnd: NBD_ERROR.ENOSPC,
  }),
  [NBD_CMD.TRIM]: rule({ needs: NBD_FLAG.SEND_TRIM, writes: true }),
  [NBD_CMD.CACHE]: rule({ needs: NBD_FLAG.SEND_CACHE }),
  [NBD_CMD.WRITE_ZEROES]: rule({
    needs: NBD_FLAG.SEND_WRITE_ZEROES,
    flags: NBD_CMD_FLAG.NO_HOLE | NBD_CMD_FLAG.FAST_ZERO,
    writes: true,
    pastEnd: NBD_ERROR.ENOSPC,
  }),
  [NBD_CMD.BLOCK_STATUS]: rule({ flags: NBD_CMD_FLAG.REQ_ONE | NBD_CMD_FLAG.PAYLOAD_LEN }),
});

/**
 * Validates the requests of one connection against what was negotiated. DISC is not validated,
 * because it has no reply.
 */
export class RequestRules {
  readonly #negotiated: NbdNegotiated;
  /** Command flags that the negotiation did not enable. */
  readonly #disabledFlags: number;

  constructor(negotiated: NbdNegotiated) {
    this.#negotiated = negotiated;
    const extended = negotiated.style === HeaderStyle.Extended;
    const has = (flag: number) => (negotiated.flags & flag) !== 0;
    this.#disabledFlags = (has(NBD_FLAG.SEND_FUA) ? 0 : NBD_CMD_FLAG.FUA) |
      (has(NBD_FLAG.SEND_DF) ? 0 : NBD_CMD_FLAG.DF) |
      (extended ? 0 : NBD_CMD_FLAG.PAYLOAD_LEN) |
      (has(NBD_FLAG.SEND_FAST_ZERO) ? 0 : NBD_CMD_FLAG.FAST_ZERO);
  }

  /** Validates a request, and returns OK or the error to reply with. It never throws. */
  check(request: NbdRequest): NbdError {
    if (request.type === NBD_CMD.FLUSH) return this.#checkFlush(request);
    const rule = RULES[request.type];
    if (rule === undefined) return NBD_ERROR.EINVAL;
    const { export: target, flags, contexts, style } = this.#negotiated;
    if (rule.writes && target.readOnly) return NBD_ERROR.EPERM;
    if ((flags & rule.needs) !== rule.needs) return NBD_ERROR.EINVAL;
    if (request.type === NBD_CMD.BLOCK_STATUS && contexts.length === 0) return NBD_ERROR.EINVAL;
    if (!this.#flagsAllowed(request, rule.flags)) return NBD_ERROR.EINVAL;
    // A valid BLOCK_STATUS filter has already been consumed, so only a WRITE may still have a
    // payload.
    if (request.payload !== (request.type === NBD_CMD.WRITE ? request.length : 0)) {
      return NBD_ERROR.EINVAL;
    }

    // The protocol leaves empty requests unspecified. Rejecting them here means that no other layer
    // has to handle them.
    const { offset, length } = request;
    if (length === 0) return NBD_ERROR.EINVAL;
    if (offset > target.size || length > target.size - offset) return rule.pastEnd;
    if (offset % target.minimumBlock !== 0 || length % target.minimumBlock !== 0) {
      return NBD_ERROR.EINVAL;
    }
    if (rule.carriesData && length > target.maximumPayload) {
      return request.type === NBD_CMD.READ && style !== HeaderStyle.Simple
        ? NBD_ERROR.EOVERFLOW
        : NBD_ERROR.EINVAL;
    }
    return NBD_ERROR.OK;
  }

  #checkFlush(request: NbdRequest): NbdError {
    const valid = (this.#negotiated.flags & NBD_FLAG.SEND_FLUSH) !== 0 &&
      this.#flagsAllowed(request, 0) && request.offset === 0 && request.length === 0;
    return valid ? NBD_ERROR.OK : NBD_ERROR.EINVAL;
  }

  #flagsAllowed(request: NbdRequest, own: number): boolean {
    return (request.flags & ~((own | NBD_CMD_FLAG.FUA) & ~this.#disabledFlags)) === 0;
  }
}

function uint16(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!;
}

function uint32(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>>
    0;
}
