/** A superblock that does not fit its page would stop the volume at every start. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import { MAX_COPIED } from "../../src/snapshot/provenance.ts";
import { VOLUME_BYTES_MAX } from "../../src/volume/disk/layout.ts";
import {
  CHANGE_REASON_MAX,
  decodeSuperblock,
  encodeSuperblock,
  type Superblock,
} from "../../src/volume/disk/superblock.ts";
import { MAX_SUSPECT_RANGES } from "../../src/volume/history/differences.ts";
import { HISTORY_LENGTH } from "../../src/volume/history/generations.ts";
import { MAX_SIGHTINGS, type Sighting } from "../../src/wire/copy_memory.ts";
import { DAMAGE_LIMITS } from "../../src/wire/integrity_frames.ts";

const [id, digest, name, bootId] = ["f".repeat(16), "f".repeat(8), "n".repeat(64), "b".repeat(36)];
/** A counter that has grown once a minute for 190 years, and a time in milliseconds. */
const [slow, fast] = [99_999_999, 9_999_999_999_999];
const [size, blocks] = [VOLUME_BYTES_MAX, 2 ** 32];
const ids = (length: number): string[] => Array(length).fill(id);
const missing = { place: digest, problem: "missing" } as const;
const memory = (sighting: Sighting) => ({
  version: slow,
  accepted: slow,
  seen: Array(MAX_SIGHTINGS).fill(sighting),
});

/** The type requires every new field to be added here. */
const LARGEST: Required<Superblock> = {
  replicaId: id,
  volume: name,
  size,
  alExtents: 65_536,
  maxPeers: 1,
  epoch: fast,
  lineage: id,
  generations: { current: id, bitmap: id, history: ids(HISTORY_LENGTH) },
  pending: id,
  upToDate: ids(2),
  inconsistent: false,
  unclean: false,
  sole: { epoch: fast, bootId },
  clean: false,
  storage: id,
  blank: "unknown",
  bootId,
  logFrom: fast,
  peers: ids(1),
  lastWrite: fast,
  primarySince: fast,
  discard: false,
  mark: fast,
  untracked: false,
  verify: { block: blocks, differing: blocks, repair: false, unread: blocks },
  verified: { at: fast, differing: blocks, repaired: false, unread: blocks },
  growing: size,
  vacated: { offset: size, bytes: blocks },
  node: "n".repeat(253),
  unwrittenSince: id,
  changed: "盘".repeat(CHANGE_REASON_MAX),
  watch: id,
  bound: true,
  store: id,
  rollback: name,
  continuity: `${id}-${fast}`,
  audit: {
    period: slow,
    checked: slow,
    differs: false,
    doubts: Array(MAX_SUSPECT_RANGES).fill({ from: slow, to: slow }),
  },
  overwritten: slow,
  scrubFrom: fast,
  term: blocks - 1,
  annex: {
    damage: {
      lost: Array(DAMAGE_LIMITS.lost).fill([blocks - 1, 3]).flat(),
      disputed: Array(DAMAGE_LIMITS.disputed).fill([0, blocks]).flat(),
      unlisted: true,
      mismatched: Array(DAMAGE_LIMITS.mismatched).fill([0, blocks]).flat(),
    },
    errors: { readErrors: fast, corruptBlocks: slow, repairedBlocks: 1, lastErrorAt: fast },
  },
  copied: {
    backup: ids(MAX_COPIED),
    offsite: ids(MAX_COPIED),
    memory: {
      backup: memory({ ...missing, node: digest, id: slow, snapshot: digest, origin: digest }),
      offsite: memory(missing),
    },
  },
};

Deno.test("the largest superblock fits its page, and loses only the end of an explanation", () => {
  const { superblock } = decodeSuperblock(encodeSuperblock(LARGEST, 1));
  assert.match(superblock!.changed!, /^盘+$/);
  assert.deepEqual({ ...superblock, changed: LARGEST.changed }, LARGEST);
});

Deno.test("a copy with a torn annex is invalid, and one with a lost block has a newer version", () => {
  const copy = encodeSuperblock(LARGEST, 1);
  assert.deepEqual([copy[11], encodeSuperblock({ ...LARGEST, annex: undefined }, 1)[11]], [2, 1]);
  assert.match(decodeSuperblock(copy.fill(0, 4608, 5120)).error!, /annex/);
});

Deno.test("a copy whose annex has excessive counts is invalid, even with the right checksums", () => {
  // Breaks when the counts are trusted, so that an exception hides the other copy too.
  for (const at of [32, 34, 38]) {
    const copy = encodeSuperblock(LARGEST, 1);
    const [view, page, annex] = [
      new DataView(copy.buffer),
      copy.subarray(0, 4096),
      copy.subarray(4096),
    ];
    const stated = `${crc32(annex)}`;
    view.setUint16(4096 + at, 0xffff);
    // The new checksum must fit into the place of the old one.
    while (`${crc32(annex)}`.length !== stated.length) annex[0]!++;
    page.set(new TextEncoder().encode(`${crc32(annex)}`), Buffer.from(page).lastIndexOf(stated));
    view.setUint32(12, 0);
    view.setUint32(12, crc32(page));
    assert.equal(decodeSuperblock(copy).error, "the annex lists too many blocks");
  }
});
