/** The encoder and the decoder of each format in `formats/encodings.json`. */
import { deflateRawSync, inflateRawSync } from "node:zlib";
import {
  decodeInventories,
  encodeInventories,
  profilesIn,
} from "../../src/agent/exchange/comparison/document.ts";
import { parseMessage } from "../../src/agent/exchange/message.ts";
import { Manifest } from "../../src/backup/manifest.ts";
import { encodeBinding, readBinding } from "../../src/disk/binding.ts";
import { BOARD, decodeBoard, encodeReport, offsetOf } from "../../src/lockspace/board.ts";
import * as store from "../../src/snapshot/format.ts";
import { parseJournal } from "../../src/status/journal_entries.ts";
import { readGossip, readStored, writeStored } from "../../src/status/notify/shapes.ts";
import { DirtyBitmap } from "../../src/volume/disk/bitmap.ts";
import { geometry } from "../../src/volume/disk/layout.ts";
import { decodeSuperblock, encodeSuperblock } from "../../src/volume/disk/superblock.ts";
import { decodeChanges, encodeChanges } from "../../src/wire/connection_changes.ts";
import { type Channel, channelOf, encryptFragment, openFragment } from "../../src/wire/exchange.ts";
import { openFrame, signFrame } from "../../src/wire/frame.ts";
import * as replication from "../../src/wire/replication.ts";
import { decodeMark, encodeMark, readLog, writeLog } from "../../src/wire/voter_log.ts";
import { logOfVersion1 } from "../wire/voter_log_v1.ts";

/** The examples are untyped data, so that renaming a property in the sources cannot change them. */
export interface Codec {
  readonly encode: (example: never) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => unknown;
}

const KEY = new Uint8Array(32).fill(7);
const FROM = { node: "a", incarnation: 3 };
const DIRECTION = { cluster: "web", from: FROM, to: { node: "b", incarnation: 4 } };

const utf8 = (text: string) => new TextEncoder().encode(text);
const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const json = (value: unknown) => utf8(JSON.stringify(value));

function frameCodec(nonce: Uint8Array | null): Codec {
  return {
    encode: (body) =>
      signFrame(1, KEY, "web", { ...FROM, seq: 5, protocol: 2, body }, false, nonce),
    decode(bytes) {
      const opened = openFrame(new Map([[1, KEY]]), "web", bytes);
      return opened.frame?.body ?? opened;
    },
  };
}

/** Sends the bytes of `inner` as one fragment of the exchange. */
function channelCodec(channel: Channel, inner: Codec): Codec {
  return {
    encode(message) {
      const fragment = { seq: 5, index: 0, count: 1, bytes: inner.encode(message) };
      return encryptFragment({ id: 1, key: KEY }, DIRECTION, new Uint8Array(12), fragment, channel);
    },
    decode: (bytes) =>
      channelOf(bytes) === channel && inner.decode(openFragment(KEY, DIRECTION, bytes)!.bytes),
  };
}

/** An example has the volume's size, one dirty block, and the stamps of the first extents. */
const bitmapCodec: Codec = {
  encode({ size, dirty, stamps }: { size: number; dirty: number; stamps: number[] }) {
    const [bitmap, page] = [new DirtyBitmap(geometry(size, 12), 0), new Uint8Array(4096)];
    bitmap.set(dirty, 1);
    stamps.forEach((stamp, extent) => bitmap.stamps.set(extent, stamp));
    bitmap.encodePage(0, page);
    return page;
  },
  decode(page) {
    const layout = geometry(16 << 20, 12);
    const bitmap = new DirtyBitmap(layout, 0);
    bitmap.loadPage(0, page);
    return {
      size: layout.size,
      dirty: Array.from({ length: layout.blocks }).findIndex((_, block) => bitmap.has(block)),
      stamps: Array.from({ length: layout.extents }, (_, extent) => bitmap.stamps.of(extent)),
    };
  },
};

/** An example has the term, and for each extent of a small volume its stamp and its confirmation. */
const confirmationCodec: Codec = {
  encode({ term, stamps }: { term: number; stamps: [number, boolean][] }) {
    const [bitmap, page] = [new DirtyBitmap(geometry(16 << 20, 12), 0), new Uint8Array(4096)];
    bitmap.stamps.term = term;
    stamps.forEach(([stamp, isConfirmed], extent) => bitmap.stamps.set(extent, stamp, isConfirmed));
    bitmap.encodePage(0, page);
    return page;
  },
  decode(page) {
    const layout = geometry(16 << 20, 12);
    const bitmap = new DirtyBitmap(layout, 0);
    // A replica takes the term from its superblock.
    const term = bitmap.stamps.term = 7;
    bitmap.loadPage(0, page);
    const stampOf = (
      _: unknown,
      at: number,
    ) => [bitmap.stamps.of(at), bitmap.stamps.isConfirmed(at)];
    return { term, stamps: Array.from({ length: layout.extents }, stampOf) };
  },
};

/** The encoding is the beginning of a GFS2 volume, so it includes the position of each report. */
const boardCodec: Codec = {
  encode(reports: never[]) {
    const head = new Uint8Array(64 << 10);
    reports.forEach((report, index) => report && head.set(encodeReport(report), offsetOf(index)));
    return head;
  },
  decode(head) {
    const board = decodeBoard(head.subarray(BOARD.offset, BOARD.offset + BOARD.length));
    return board.slice(0, board.findLastIndex((report) => report !== null) + 1);
  },
};

/** The encoding is the beginning of a `meta_disk`, so it includes the position of the binding. */
const bindingCodec: Codec = {
  encode({ superblock, binding }: Record<"superblock" | "binding", never>) {
    const [head, [offset, bytes]] = [new Uint8Array(64 << 10), encodeBinding(binding)];
    head.set(encodeSuperblock(superblock, 5));
    head.set(bytes, offset);
    return head;
  },
  decode(head) {
    const path = Deno.makeTempFileSync();
    try {
      Deno.writeFileSync(path, head);
      return { superblock: decodeSuperblock(head).superblock, binding: readBinding(path) };
    } finally {
      Deno.removeSync(path);
    }
  },
};

/** The codecs, by the name of their format. */
export const CODECS: Readonly<Record<string, Codec>> = {
  "cluster message": frameCodec(null),
  "encrypted cluster message": frameCodec(new Uint8Array(24).fill(9)),
  "notices in a heartbeat": {
    encode: json,
    decode: (bytes) => readGossip(JSON.parse(textOf(bytes))),
  },
  "exchange message": channelCodec("events", { encode: json, decode: parseMessage }),
  "connection changes": channelCodec("connections", {
    encode: encodeChanges,
    decode: decodeChanges,
  }),
  // The text is pinned, because another version of zlib may compress it differently.
  "inventories": channelCodec("inventories", {
    encode: (inventories) => inflateRawSync(encodeInventories(inventories)),
    decode: (bytes) => decodeInventories(deflateRawSync(bytes)),
  }),
  "inventories with profiles": channelCodec("inventories", {
    encode: ({ inventories, profiles }) => inflateRawSync(encodeInventories(inventories, profiles)),
    decode(bytes) {
      const document = decodeInventories(deflateRawSync(bytes));
      const { profiles: _, ...inventories } = document;
      return { inventories, profiles: profilesIn(document) };
    },
  }),
  "replication message": {
    encode: replication.encodeControl,
    decode(bytes) {
      const payload = bytes.subarray(replication.REPLICATION_HEADER_BYTES);
      const decoded = replication.decodeControl(payload, replication.payloadChecksum(payload));
      return decoded.message ?? decoded;
    },
  },
  "replication header": {
    encode(header: replication.FrameHeader) {
      const view = new DataView(new ArrayBuffer(replication.REPLICATION_HEADER_BYTES));
      replication.encodeHeader(view, 0, header, header.payload, header.payloadCrc);
      return new Uint8Array(view.buffer);
    },
    decode(bytes) {
      const header = new replication.FrameHeader();
      return replication.decodeHeader(new DataView(bytes.buffer), 0, header) ?? header;
    },
  },
  "voter log": {
    // The releases wrote version 1 until a group was stopped.
    encode: (records) =>
      JSON.stringify(records).includes('"stopped"')
        ? writeLog(2, records).bytes
        : logOfVersion1(2, records),
    decode: (bytes) => readLog(bytes, { generation: 2, length: bytes.length }).records,
  },
  "voter mark": { encode: encodeMark, decode: decodeMark },
  "superblock": {
    encode: (superblock) => encodeSuperblock(superblock, 5),
    decode: (bytes) => decodeSuperblock(bytes).superblock,
  },
  "bitmap page": bitmapCodec,
  "bitmap page with confirmations": confirmationCodec,
  "binding": bindingCodec,
  "GFS2 board": boardCodec,
  "snapshot store header": {
    encode: (header) => store.encodeHeader(header, 5),
    decode: (bytes) => store.findHeader(bytes)?.header,
  },
  "backup manifest": {
    encode: (head) => new Manifest(head).encode(),
    decode: (bytes) => Manifest.decode(bytes)?.head,
  },
  "notification ledger": {
    encode: (entries) => utf8(writeStored(entries, 1000)),
    decode: (bytes) => readStored(textOf(bytes), 1000),
  },
  "journal entry": { encode: json, decode: (bytes) => parseJournal(bytes)[0] },
};
