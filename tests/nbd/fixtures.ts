/**
 * Shared fixtures of the NBD tests: an export, message builders and a sink that records every call.
 */
import {
  BASE_ALLOCATION,
  exportTable,
  MAX_PAYLOAD,
  type NbdError,
  type NbdExport,
  type NbdLimits,
  type NbdNegotiated,
  type NbdRequest,
  NbdSession,
  type NbdSink,
  type NbdTarget,
} from "../../src/nbd/mod.ts";

/** A writable export of 1 MiB with every feature, named `data`. */
export const DATA: NbdExport = {
  name: "data",
  description: "the volume",
  size: 1 << 20,
  readOnly: false,
  rotational: false,
  flush: true,
  fua: true,
  trim: true,
  writeZeroes: true,
  fastZero: true,
  cache: true,
  multiConn: true,
  minimumBlock: 1,
  preferredBlock: 4096,
  maximumPayload: MAX_PAYLOAD,
  contexts: [BASE_ALLOCATION, "x-bascule:dirty"],
};

/** Small limits, so that tests reach them. */
export const LIMITS: NbdLimits = { optionBytes: 16384, options: 16 };

/** Concatenates byte arrays and strings of hex digits, in which whitespace is ignored. */
export function bytes(...parts: (string | Uint8Array)[]): Uint8Array<ArrayBuffer> {
  const arrays = parts.map((part) => typeof part === "string" ? fromHex(part) : part);
  const whole = new Uint8Array(arrays.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const array of arrays) {
    whole.set(array, at);
    at += array.length;
  }
  return whole;
}

export function text(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

/** Formats 16-bit, 32-bit and 64-bit numbers as hex digits for {@link bytes}. */
export const u16 = (value: number) => value.toString(16).padStart(4, "0");
export const u32 = (value: number) => value.toString(16).padStart(8, "0");
export const u64 = (value: number) => BigInt(value).toString(16).padStart(16, "0");

function fromHex(digits: string): Uint8Array {
  const plain = digits.replaceAll(/\s/g, "");
  return Uint8Array.from(plain.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

export function hex(value: Uint8Array): string {
  return Array.from(value, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

export const IHAVEOPT = "49484156454f5054";
export const REPLY_MAGIC = "0003e889045565a9";
export const GREETING = `4e42444d41474943 ${IHAVEOPT} 0003`;

/** An option as a client sends it. */
export function option(number: number, ...data: (string | Uint8Array)[]): Uint8Array {
  const payload = bytes(...data);
  return bytes(IHAVEOPT, u32(number), u32(payload.length), payload);
}

/** An option reply as the server sends it. */
export function reply(number: number, type: number, ...data: (string | Uint8Array)[]): Uint8Array {
  const payload = bytes(...data);
  return bytes(REPLY_MAGIC, u32(number), u32(type), u32(payload.length), payload);
}

/** Encodes a string with a 32-bit length prefix. */
export function named(name: string): Uint8Array {
  return bytes(u32(text(name).length), text(name));
}

/** Data of INFO and GO. */
export function infoData(name: string, ...wanted: number[]): Uint8Array {
  return bytes(named(name), u16(wanted.length), ...wanted.map(u16));
}

/** Data of LIST_META_CONTEXT and SET_META_CONTEXT. */
export function contextData(name: string, ...queries: string[]): Uint8Array {
  return bytes(named(name), u32(queries.length), ...queries.map(named));
}

/** A request header as a client sends it. */
export function request(
  type: number,
  { flags = 0, cookie = "0102030405060708", offset = 0, length = 0, offsetHex = u64(offset) } = {},
): Uint8Array {
  return bytes("25609513", u16(flags), u16(type), cookie, offsetHex, u32(length));
}

/** One call of a session to its sink. */
export interface Call {
  readonly what:
    | "established"
    | "startTls"
    | "request"
    | "reject"
    | "writeReady"
    | "finish"
    | "drop";
  readonly type?: number;
  readonly flags?: number;
  readonly cookie?: string;
  readonly offset?: number;
  readonly length?: number;
  readonly error?: NbdError;
  readonly payload?: string;
  readonly reason?: string;
}

/** A sink that records all calls, and defers requests when `free` reaches 0. */
export class RecordingSink implements NbdSink {
  /** The number of further requests, writes and rejections that the sink accepts. */
  free = Infinity;
  /** The name of an export whose connections this sink hands over instead of serving them. */
  elsewhere: string | undefined;
  readonly calls: Call[] = [];
  readonly #sent: Uint8Array[] = [];
  readonly #writes = new Map<number, Lent>();
  #slots = 0;
  negotiated: NbdNegotiated | undefined;
  /** The size of the largest buffer that was provided for a payload. */
  lent = 0;
  /** The maximum size of a target. Longer payloads are split. */
  most = Infinity;

  /** Everything sent so far, in hex. */
  get sent(): string {
    return this.#sent.map(hex).join("");
  }

  send(sent: Uint8Array): void {
    this.#sent.push(sent);
  }

  startTls(): void {
    this.calls.push({ what: "startTls" });
  }

  established(negotiated: NbdNegotiated, reply: Uint8Array): boolean {
    this.negotiated = negotiated;
    this.calls.push({ what: "established" });
    if (negotiated.export.name === this.elsewhere) return false;
    this.#sent.push(reply);
    return true;
  }

  request(taken: NbdRequest): boolean {
    return this.#take() && this.calls.push({ what: "request", ...fieldsOf(taken) }) > 0;
  }

  write(taken: NbdRequest, target: NbdTarget): boolean {
    if (!this.#take()) return false;
    target.slot = this.#slots++;
    this.#writes.set(target.slot, { call: fieldsOf(taken), parts: [], left: taken.length });
    this.#lend(target);
    return true;
  }

  continueWrite(target: NbdTarget): boolean {
    if (!this.#take()) return false;
    this.#lend(target);
    return true;
  }

  /** Provides the buffer for the next part of a payload, with padding on both sides. */
  #lend(target: NbdTarget): void {
    const lent = this.#writes.get(target.slot)!;
    target.length = Math.min(lent.left, this.most);
    target.buffer = new Uint8Array(target.length + 5);
    target.at = 3;
    this.lent = Math.max(this.lent, target.length);
    lent.left -= target.length;
    lent.parts.push(target.buffer);
  }

  writeReady(slot: number): void {
    const { call, parts, left } = this.#writes.get(slot)!;
    if (left > 0) return;
    this.#writes.delete(slot);
    const payload = parts.map((part) => part.subarray(3, part.length - 2));
    const isLong = call.length! > 4096;
    this.calls.push({
      what: "writeReady",
      ...call,
      payload: isLong ? "long" : hex(bytes(...payload)),
    });
  }

  reject(refused: NbdRequest, error: NbdError): boolean {
    return this.#take() && this.calls.push({ what: "reject", ...fieldsOf(refused), error }) > 0;
  }

  finish(): void {
    this.calls.push({ what: "finish" });
  }

  drop(reason: string): void {
    this.calls.push({ what: "drop", reason });
  }

  #take(): boolean {
    if (this.free <= 0) return false;
    this.free--;
    return true;
  }
}

/** The buffers that were provided for one WRITE. */
interface Lent {
  readonly call: Omit<Call, "what">;
  readonly parts: Uint8Array[];
  left: number;
}

function fieldsOf(from: NbdRequest) {
  const { type, flags, offset, length } = from;
  return { type, flags, cookie: u32(from.cookieHi) + u32(from.cookieLo), offset, length };
}

/** A started session of these exports and the sink it calls. */
export function startSession(
  exports: readonly NbdExport[] = [DATA],
  limits = LIMITS,
): { session: NbdSession; sink: RecordingSink } {
  const sink = new RecordingSink();
  const session = new NbdSession(exportTable(exports), limits, sink);
  session.start();
  return { session, sink };
}

/** Passes bytes to the session, and returns how many it consumed. */
export function feed(session: NbdSession, ...parts: (string | Uint8Array)[]): number {
  const input = bytes(...parts);
  return session.consume(input, 0, input.length);
}

/**
 * Returns a session in the transmission phase. With `structured`, all contexts are also selected.
 */
export function transmitting(
  entry: NbdExport = DATA,
  structured = false,
): { session: NbdSession; sink: RecordingSink } {
  const { session, sink } = startSession([entry]);
  feed(session, "00000003");
  if (structured) feed(session, option(8), option(10, contextData(entry.name, ...entry.contexts)));
  feed(session, option(7, infoData(entry.name, 3)));
  sink.calls.length = 0;
  return { session, sink };
}
