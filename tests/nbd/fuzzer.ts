/**
 * Feeds almost valid streams to a server session and checks that nothing throws, no request is out
 * of bounds, every borrowed buffer is returned, and nothing happens after the session has ended.
 *
 * `deno run -A tests/nbd/fuzzer.ts MESSAGES [SEED]` runs the given number of messages (options and
 * requests that a session has begun to read). The tests run the fuzzer for a few seconds.
 *
 * @module
 */
import {
  exportTable,
  HeaderStyle,
  MAX_PAYLOAD,
  NBD_CMD,
  NBD_ERROR,
  type NbdError,
  type NbdExport,
  type NbdNegotiated,
  type NbdRequest,
  NbdSession,
  type NbdSink,
  type NbdTarget,
  TlsStage,
} from "../../src/nbd/mod.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { bytes, contextData, DATA, infoData, LIMITS, option, text } from "./fixtures.ts";

/** The statistics of a fuzzing run. A bug is reported by an exception instead. */
export interface FuzzTally {
  streams: number;
  messages: number;
  bytes: number;
  /** Sessions that got to the transmission phase, by style of headers. */
  readonly established: [number, number, number];
  requests: number;
  rejections: number;
  drops: number;
}

const BLOCKS: NbdExport = {
  ...DATA,
  name: "blocks",
  minimumBlock: 512,
  fua: false,
  trim: false,
  fastZero: false,
};
const READ_ONLY: NbdExport = { ...DATA, name: "old", readOnly: true, contexts: [] };
const EXPORTS = exportTable([DATA, BLOCKS, READ_ONLY]);

/** Options that end the handshake, so that any further option would be misinterpreted. */
const LAST_OPTIONS = [
  option(1, text("data")),
  option(2),
  option(5),
  option(7, infoData("data", 3)),
  option(7, infoData("blocks", 3)),
  option(7, infoData("old")),
];
const OPTIONS = [
  option(3),
  option(6, infoData("data", 0, 1, 2, 3)),
  option(7, infoData("nobody")),
  option(8),
  option(8),
  option(9, contextData("data", "base:")),
  option(10, contextData("data", "base:allocation", "x-bascule:dirty")),
  option(10, contextData("blocks", "base:allocation")),
  option(11),
  option(11),
  option(99, "00112233"),
];
const CLIENT_FLAGS = [
  ...Array<string>(12).fill("00000003"),
  ...["00000001", "00000000", "00000007"],
];
const OFFSETS = [
  0,
  0,
  512,
  1024,
  8192,
  65536,
  1,
  512,
  4096,
  DATA.size - 512,
  DATA.size - 1,
  DATA.size,
  2 ** 40,
  2 ** 63,
];
const LENGTHS = [
  0,
  1,
  8,
  12,
  16,
  512,
  513,
  4096,
  70_000,
  MAX_PAYLOAD,
  MAX_PAYLOAD + 1,
  2 ** 32 - 1,
];
const GOOD_OFFSETS = [0, 512, 8192, DATA.size - 4096];
const GOOD_LENGTHS = [512, 1024, 4096];
const COMMON_LENGTHS = [1, 16, 512, 512, 1024, 4096];
const FLAGS = [0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 4, 8, 16, 32, 32, 33, 40, 64, 0xffff];

/** A sink that throws if the session makes an invalid call. */
class CheckingSink implements NbdSink {
  tls = false;
  negotiated: NbdNegotiated | undefined;
  ended = false;
  requests = 0;
  rejections = 0;
  drops = 0;
  readonly #random: SeededRandom;
  readonly #lent = new Map<number, { length: number; buffer: Uint8Array }>();
  #slots = 0;
  /** The number of bytes of the current payload that have no buffer yet. */
  #later = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  send(sent: Uint8Array): void {
    this.#alive();
    if (sent.length === 0 || sent.length > 1 << 20) throw new Error(`${sent.length} bytes sent`);
  }

  startTls(): void {
    this.#alive();
    this.tls = true;
    this.ended = true;
  }

  established(negotiated: NbdNegotiated, reply: Uint8Array): boolean {
    this.#alive();
    if (this.negotiated !== undefined || reply.length === 0) throw new Error("established twice");
    this.negotiated = negotiated;
    return true;
  }

  request(request: NbdRequest): boolean {
    if (this.#busy()) return false;
    this.#check(request);
    this.requests++;
    return true;
  }

  write(request: NbdRequest, target: NbdTarget): boolean {
    if (this.#busy()) return false;
    this.#check(request);
    if (request.type !== NBD_CMD.WRITE || request.length > MAX_PAYLOAD) {
      throw new Error(`a write of ${request.length} bytes`);
    }
    target.slot = this.#slots++;
    this.#lend(target, request.length);
    return true;
  }

  continueWrite(target: NbdTarget): boolean {
    if (this.#busy()) return false;
    this.#lend(target, this.#later);
    return true;
  }

  #lend(target: NbdTarget, left: number): void {
    const length = this.#random.is(1 / 4) ? 1 + this.#random.below(left) : left;
    this.#later = left - length;
    target.length = length;
    // A guard byte on each side detects writes outside the target.
    target.buffer = new Uint8Array(length + 2).fill(0xa5, 0, 1);
    target.buffer[length + 1] = 0xa5;
    target.at = 1;
    this.#lent.set(target.slot, { length, buffer: target.buffer });
  }

  writeReady(slot: number): void {
    this.#alive();
    const lent = this.#lent.get(slot);
    if (lent === undefined) throw new Error(`slot ${slot} has no buffer`);
    if (lent.buffer[0] !== 0xa5 || lent.buffer[lent.length + 1] !== 0xa5) {
      throw new Error("a payload overran its buffer");
    }
    this.#lent.delete(slot);
    if (this.#later === 0) this.requests++;
  }

  reject(_request: NbdRequest, error: NbdError): boolean {
    if (this.#busy()) return false;
    if (error === NBD_ERROR.OK) throw new Error("refused with success");
    this.rejections++;
    return true;
  }

  finish(): void {
    this.#end();
  }

  drop(_reason: string): void {
    this.drops++;
    this.#end();
  }

  /**
   * Checks that no buffer is outstanding, except that of a payload that is still being received.
   */
  settle(wanted: number): void {
    const most = wanted > 0 ? 1 : 0;
    if (!this.ended && this.#lent.size > most) throw new Error("a payload was forgotten");
  }

  #check({ type, offset, length }: NbdRequest): void {
    const { export: entry, contexts, flags } = this.negotiated!;
    const range = type === NBD_CMD.FLUSH || length > 0 && offset + length <= entry.size;
    const aligned = offset % entry.minimumBlock === 0 && length % entry.minimumBlock === 0;
    const writes = type === NBD_CMD.WRITE || type === NBD_CMD.TRIM || type === NBD_CMD.WRITE_ZEROES;
    if (
      !range || !aligned || writes && entry.readOnly ||
      type === NBD_CMD.BLOCK_STATUS && contexts.length === 0 ||
      type === NBD_CMD.TRIM && !entry.trim || type > NBD_CMD.BLOCK_STATUS ||
      type === NBD_CMD.DISC ||
      type === NBD_CMD.READ && length > entry.maximumPayload
    ) {
      throw new Error(`command ${type} at ${offset}, ${length} bytes, flags ${flags} came through`);
    }
  }

  #busy(): boolean {
    this.#alive();
    return this.#random.is(1 / 8);
  }

  #alive(): void {
    if (this.ended) throw new Error("a call after the end");
  }

  #end(): void {
    this.#alive();
    this.ended = true;
  }
}

/** A corrupted client stream, and the offsets at which its messages begin. */
interface ClientStream {
  readonly stream: Uint8Array;
  readonly starts: readonly number[];
}

function clientStream(random: SeededRandom, extended: boolean): ClientStream {
  const parts: Uint8Array[] = [bytes(random.pick(CLIENT_FLAGS))];
  const options = random.pick([0, 0, 1, 2, 4]);
  for (let i = 0; i < options; i++) {
    parts.push(random.pick(random.is(1 / 16) ? LAST_OPTIONS : OPTIONS));
  }
  if (extended) parts.push(option(11));
  else if (random.is(1 / 2)) parts.push(option(8));
  if (!random.is(1 / 8)) {
    parts.push(option(10, contextData("data", "base:allocation", "x-bascule:dirty")));
    parts.push(
      option(7, infoData(random.pick(["data", "data", "data", "data", "blocks", "old", ""]), 3)),
    );
  }
  const requests = random.below(40);
  for (let i = 0; i < requests; i++) parts.push(request(random, extended));
  const whole = bytes(...parts);
  const starts: number[] = [];
  for (let i = 1, at = parts[0]!.length; i < parts.length; at += parts[i++]!.length) {
    starts.push(at);
  }
  for (let hits = random.pick([0, 1, 2, 4, 8]); hits > 0; hits--) {
    // Aim half of the corruptions at headers, because most bytes belong to payloads.
    const from = starts.length > 0 && random.is(1 / 2) ? random.pick(starts) : 0;
    const at = from + random.below(from > 0 ? Math.min(32, whole.length - from) : whole.length);
    if (random.is(1 / 2)) whole[at] = random.below(2 ** 32) & 0xff;
    else whole[at]! ^= 1 << random.below(8);
  }
  const end = random.is(1 / 8) ? random.below(whole.length + 1) : whole.length;
  return { stream: whole.subarray(0, end), starts };
}

function request(random: SeededRandom, extended: boolean): Uint8Array {
  const type = random.is(1 / 60)
    ? NBD_CMD.DISC
    : random.pick([0, 1, 1, 3, 4, 5, 6, 7, 7, 8, 0xffff]);
  // Half of the requests have valid fields, so that the corruptions also hit valid requests.
  const good = random.is(1 / 2);
  let flags = good ? 0 : random.pick(FLAGS);
  if (extended && type === NBD_CMD.WRITE && !random.is(1 / 8)) flags |= 32;
  const offset = type === NBD_CMD.FLUSH && good ? 0 : random.pick(good ? GOOD_OFFSETS : OFFSETS);
  const length = type === NBD_CMD.FLUSH && good
    ? 0
    : random.pick(good ? GOOD_LENGTHS : random.is(1 / 12) ? LENGTHS : COMMON_LENGTHS);
  const header = new Uint8Array(extended ? 32 : 28);
  const view = new DataView(header.buffer);
  view.setUint32(0, extended ? 0x21e41c71 : 0x25609513);
  view.setUint16(4, flags);
  view.setUint16(6, type);
  view.setUint32(8, random.below(2 ** 32));
  view.setUint32(16, Math.floor(offset / 2 ** 32));
  view.setUint32(20, offset % 2 ** 32);
  if (extended) view.setUint32(28, length);
  else view.setUint32(24, length);
  if (extended && random.is(1 / 16)) view.setUint32(24, random.below(2 ** 32));
  const carries = extended ? (flags & 32) !== 0 : type === NBD_CMD.WRITE;
  // Long payloads are truncated. That desynchronizes the stream, which the session must also
  // survive.
  return carries ? bytes(header, payload(random, Math.min(length, 5000))) : header;
}

function payload(random: SeededRandom, length: number): Uint8Array {
  const data = new Uint8Array(length);
  const view = new DataView(data.buffer);
  // Make the payload resemble a BLOCK_STATUS filter.
  if (length >= 12) view.setUint32(4, random.pick([512, 4096, 0, DATA.size]));
  for (let at = 8; at + 4 <= length && at < 64; at += 4) view.setUint32(at, random.below(4));
  return data;
}

/** Generates an endless sequence of client streams, for fuzzing a server through its socket. */
export function* fuzzStreams(seed: number): Generator<Uint8Array> {
  for (const random = new SeededRandom(seed);;) yield clientStream(random, random.is(1 / 2)).stream;
}

/** Fuzzes sessions until they have read this number of messages. */
export function fuzz(seed: number, messages: number): FuzzTally {
  const random = new SeededRandom(seed);
  const tally: FuzzTally = {
    streams: 0,
    messages: 0,
    bytes: 0,
    established: [0, 0, 0],
    requests: 0,
    rejections: 0,
    drops: 0,
  };
  while (tally.messages < messages) {
    const extended = random.is(1 / 2);
    const { stream, starts } = clientStream(random, extended);
    const tls = random.is(1 / 8) ? TlsStage.Required : TlsStage.None;
    const heard = feed(random, stream, tls, tally);
    tally.streams++;
    tally.messages += starts.filter((start) => start < heard).length;
    tally.bytes += heard;
  }
  return tally;
}

/** Passes a stream to a new session, and returns how many bytes it consumed before it ended. */
function feed(random: SeededRandom, input: Uint8Array, tls: TlsStage, tally: FuzzTally): number {
  let sink = new CheckingSink(random);
  let session = new NbdSession(EXPORTS, LIMITS, sink, tls);
  session.start();
  const step = 1 + random.below(random.is(1 / 3) ? 40 : 4000);
  let at = 0;
  while (at < input.length && !sink.ended) {
    if (session.paused && !session.resume()) continue;
    if (session.wanted > 0 && random.is(1 / 4)) {
      const count = Math.min(session.wanted, input.length - at);
      session.target.buffer.set(input.subarray(at, at + count), session.wantedAt);
      session.received(count);
      at += count;
    } else {
      const end = Math.min(input.length, at + step);
      const taken = session.consume(input, at, end);
      if (taken < end && !session.paused) throw new Error(`${end - taken} bytes were left`);
      at = taken;
    }
    if (random.is(1 / 64)) session.refuse(random.pick([NBD_ERROR.EIO, NBD_ERROR.OK]));
    sink.settle(session.wanted);
    if (sink.tls) {
      count(sink, tally);
      sink = new CheckingSink(random);
      session = NbdSession.overTls(EXPORTS, LIMITS, sink, session.clientFlags);
    }
  }
  if (sink.ended) session.consume(input, at, input.length);
  while (session.paused) session.resume();
  sink.settle(session.wanted);
  count(sink, tally);
  return at;
}

function count(sink: CheckingSink, tally: FuzzTally): void {
  tally.requests += sink.requests;
  tally.rejections += sink.rejections;
  tally.drops += sink.drops;
  if (sink.negotiated !== undefined) tally.established[sink.negotiated.style as HeaderStyle]!++;
}

if (import.meta.main) {
  const [messages = "1000000", seed = String(Date.now() >>> 0)] = Deno.args;
  const began = performance.now();
  const tally = fuzz(Number(seed), Number(messages));
  const seconds = Math.round((performance.now() - began) / 1000);
  const report = `seed ${seed}: ${JSON.stringify(tally)} in ${seconds} s\n`;
  Deno.stdout.writeSync(new TextEncoder().encode(report));
}
