import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { MAX_HEAD_BYTES } from "../../src/wire/block_frames.ts";
import { type ControlMessage, FrameKind } from "../../src/wire/link_frames.ts";
import {
  decodeControl,
  decodeHeader,
  encodeControl,
  encodeHeader,
  FLAG_COMPARE,
  FLAG_FUA,
  FrameHeader,
  MAX_CONTROL_PAYLOAD,
  MAX_DATA_PAYLOAD,
  MAX_DIRTY_NUMBERS,
  MAX_RANGE,
  payloadChecksum,
  REPLICATION_HEADER_BYTES,
} from "../../src/wire/replication.ts";
import fc from "../property.ts";

const GENERATIONS = { current: "a1", bitmap: "", history: ["b2", "c3"] };

const HELD = { dirtyBlocks: 5, lastWrite: 1_700_000_000_000, primarySince: 0 };

const MESSAGES: readonly ControlMessage[] = [
  {
    type: "HELLO",
    volume: "data",
    size: 2 ** 45,
    epoch: 7,
    lineage: "l",
    replicaId: "r",
    generations: GENERATIONS,
    dirtyBlocks: 5,
    storage: "s",
    protocol: "B",
    session: 2 ** 32 - 1,
  },
  {
    type: "WELCOME",
    epoch: 7,
    lineage: "l",
    replicaId: "q",
    generations: GENERATIONS,
    dirtyBlocks: 0,
    storage: "s",
    inconsistent: true,
    unclean: false,
    blank: false,
    writesThrough: true,
    session: 9,
  },
  { type: "DECLINE", why: "its epoch is past", epoch: 8 },
  { type: "DECLINE", why: "another lineage", epoch: 8, parted: HELD },
  { type: "SPLIT", session: 9, why: "written apart", tracked: true, source: HELD },
  { type: "DIRTY", session: 9, runs: [0, 4, 2 ** 40, 1], last: true },
  { type: "SYNC", session: 9, inconsistent: true, blocks: 12 },
  { type: "SYNCREADY", session: 9 },
  { type: "JOIN", session: 9, epoch: 7, generations: GENERATIONS },
  { type: "JOINED", session: 9, epoch: 7 },
  { type: "RECORD", session: 9, epoch: 7, generation: "a1", upToDate: ["q", "r"] },
  { type: "PING", session: 9 },
  { type: "TRIAL", padding: "AAAA" },
  {
    type: "DISK_TIMES",
    write: { requests: 2, totalUs: 900, busyUs: 500 },
    flush: { requests: 0, totalUs: 0, busyUs: 0 },
  },
  { type: "PONG", session: 9 },
  { type: "NO_HOLES" },
  {
    type: "CLIENTS",
    clients: [{ local: { host: "::1", port: 10809 }, peer: { host: "::2", port: 4711 } }],
  },
];

function header(
  kind: number,
  length: number,
  payload: number,
  offset = 2 ** 44 + 4096,
  flags = 0,
): Uint8Array {
  const bytes = new Uint8Array(REPLICATION_HEADER_BYTES);
  const crc = payload > 0 ? 123 : 0;
  const header = new FrameHeader().of(kind, 0xfedc_ba98, 77, offset, length, flags);
  encodeHeader(new DataView(bytes.buffer), 0, header, payload, crc);
  return bytes;
}

function decode(bytes: Uint8Array) {
  const into = new FrameHeader();
  return { error: decodeHeader(new DataView(bytes.buffer), 0, into), header: into };
}

Deno.test("a data header with an offset above 4 GiB survives a round trip", () => {
  const { error, header: found } = decode(
    header(FrameKind.Write, 8192, 8192, 2 ** 44 + 4096, FLAG_FUA),
  );
  assert.equal(error, undefined);
  assert.deepEqual({ ...found }, {
    kind: FrameKind.Write,
    flags: FLAG_FUA,
    session: 0xfedc_ba98,
    seq: 77,
    offset: 2 ** 44 + 4096,
    length: 8192,
    payload: 8192,
    payloadCrc: 123,
  });
});

Deno.test("a header can be encoded and decoded at any offset in a buffer", () => {
  const bytes = new Uint8Array(500);
  encodeHeader(
    new DataView(bytes.buffer, 10),
    90,
    new FrameHeader().of(FrameKind.Flush, 1, 2),
    0,
    0,
  );
  const found = new FrameHeader();
  assert.equal(decodeHeader(new DataView(bytes.buffer), 100, found), undefined);
  assert.equal(found.seq, 2);
  assert.equal(decodeHeader(new DataView(bytes.buffer), 450, found), "length");
});

Deno.test("headers with invalid lengths, unexpected payloads, unknown kinds or wrong flags are rejected", () => {
  assert.equal(
    decode(header(FrameKind.Write, MAX_DATA_PAYLOAD, MAX_DATA_PAYLOAD)).error,
    undefined,
  );
  const tooLong = MAX_DATA_PAYLOAD + 4096;
  assert.equal(decode(header(FrameKind.Write, tooLong, tooLong)).error, "length");
  assert.equal(decode(header(FrameKind.Resync, 4096, 4096 + 8)).error, undefined);
  assert.equal(decode(header(FrameKind.Resync, 4096, 4096)).error, "length");
  assert.equal(decode(header(FrameKind.Resync, 4096, 8192 + MAX_HEAD_BYTES)).error, "length");
  assert.equal(decode(header(FrameKind.Resync, 4097, 8192)).error, "length");
  assert.equal(decode(header(FrameKind.Sums, 4096, 0)).error, "length");
  assert.equal(decode(header(FrameKind.Sums, tooLong, 100)).error, "length");
  assert.equal(decode(header(FrameKind.Write, 0, 0)).error, "length");
  assert.equal(decode(header(FrameKind.Trim, MAX_RANGE, 0)).error, undefined);
  assert.equal(decode(header(FrameKind.Trim, MAX_RANGE + 1, 0)).error, "length");
  assert.equal(decode(header(FrameKind.Wrote, 0, 0)).error, undefined);
  assert.equal(decode(header(FrameKind.Wrote, 0, 10)).error, "length");
  assert.equal(decode(header(FrameKind.Flush, 10, 0)).error, "length");
  assert.equal(decode(header(FrameKind.Read, MAX_DATA_PAYLOAD, 0)).error, undefined);
  assert.equal(decode(header(FrameKind.Read, MAX_DATA_PAYLOAD + 1, 0)).error, "length");
  assert.equal(decode(header(FrameKind.Data, 4096, 4096)).error, undefined);
  assert.equal(decode(header(FrameKind.Data, 4096, 0)).error, "length");
  for (const kind of [14, 255]) assert.equal(decode(header(kind, 0, 0)).error, "kind");
  assert.equal(decode(header(0, MAX_CONTROL_PAYLOAD + 1, MAX_CONTROL_PAYLOAD + 1)).error, "length");
  assert.equal(decode(header(FrameKind.Flush, 0, 0, 0, 2)).error, "flags");
  assert.equal(decode(header(FrameKind.Sums, 4096, 13, 0, FLAG_FUA)).error, "flags");
  assert.equal(decode(header(FrameKind.Sums, 4096, 13, 0, FLAG_COMPARE)).error, undefined);
});

Deno.test("a header with any byte changed is rejected", () => {
  const good = header(FrameKind.Write, 4096, 4096);
  fc.assert(fc.property(
    fc.nat(REPLICATION_HEADER_BYTES - 1),
    fc.integer({ min: 1, max: 255 }),
    (at, change) => {
      const bad = good.slice();
      bad[at]! ^= change;
      assert.notEqual(decode(bad).error, undefined);
    },
  ));
});

Deno.test("the frame decoders reject random bytes without an exception", () => {
  fc.assert(fc.property(fc.uint8Array({ minLength: 0, maxLength: 200 }), (bytes) => {
    const copy = bytes.slice();
    assert.notEqual(
      decodeHeader(new DataView(copy.buffer), 0, new FrameHeader()),
      undefined,
    );
    const control = decodeControl(copy, payloadChecksum(copy));
    assert.equal(control.message, undefined);
  }));
});

Deno.test("control messages survive a round trip, and a corrupted payload fails its checksum", () => {
  for (const message of MESSAGES) {
    const frame = encodeControl(message);
    const { error, header: found } = decode(frame);
    assert.equal(error, undefined);
    assert.equal(found.kind, 0);
    const payload = frame.subarray(REPLICATION_HEADER_BYTES);
    assert.deepEqual(decodeControl(payload, found.payloadCrc).message, message);
    const rotten = payload.slice();
    rotten[3]! ^= 1;
    assert.equal(decodeControl(rotten, found.payloadCrc).error, "payload checksum");
  }
});

/** The fields that a message may omit. */
const OPTIONAL = new Set([
  "DECLINE.parted",
  "WELCOME.writesThrough",
  ...["HELLO", "WELCOME"].flatMap((type) =>
    ["lastWrite", "primarySince", "discard"].map((field) => `${type}.${field}`)
  ),
]);

Deno.test("a control message with a missing or invalid field is rejected", () => {
  for (const message of MESSAGES) {
    for (const field of Object.keys(message)) {
      const may = OPTIONAL.has(`${message.type}.${field}`);
      for (const wrong of may ? [null, -1, 1.5, {}, [{}]] : [undefined, null, -1, 1.5, {}, [{}]]) {
        const bad = { ...message, [field]: wrong };
        const payload = new TextEncoder().encode(JSON.stringify(bad));
        const decoded = decodeControl(payload, payloadChecksum(payload));
        assert.equal(decoded.message, undefined, `${message.type}.${field} = ${wrong}`);
      }
    }
  }
});

Deno.test("the longest DIRTY list fits into a control frame, and a longer or odd list is rejected", () => {
  const runs = new Array<number>(MAX_DIRTY_NUMBERS).fill(2 ** 41 - 1);
  const frame = encodeControl({ type: "DIRTY", session: 1, runs, last: false });
  assert.ok(frame.length <= MAX_CONTROL_PAYLOAD + REPLICATION_HEADER_BYTES);
  for (const bad of [[1], [...runs, 1, 1]]) {
    const payload = new TextEncoder().encode(
      JSON.stringify({ type: "DIRTY", session: 1, runs: bad, last: true }),
    );
    assert.equal(decodeControl(payload, payloadChecksum(payload)).message, undefined);
  }
});

Deno.test("the header checksum equals zlib's CRC-32, as in all earlier releases", () => {
  const bytes = new Uint8Array(64);
  const view = new DataView(bytes.buffer);
  fc.assert(fc.property(fc.nat(), fc.maxSafeNat(), (seq, offset) => {
    encodeHeader(view, 0, new FrameHeader().of(FrameKind.Write, 7, seq, offset, 512), 512, seq);
    assert.equal(view.getBigUint64(16), BigInt(offset));
    assert.equal(view.getUint32(60), crc32(bytes.subarray(0, 60)));
  }));
});
