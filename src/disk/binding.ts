/**
 * The binding ties a `meta_disk` to its data disk, which has no room for a label. It holds the
 * identity of that disk, and *samples*: checksums of small ranges of its data. Every sample is true
 * of the disk at all times, also after a power loss (see `dataplane/sample_gate.ts`).
 *
 * Two copies are written in turn, in a part of the metadata that older versions leave alone. Each has
 * the CRC-32 and the length of its content (4 bytes each), and then the content as JSON.
 */
import { crc32 } from "node:zlib";
import { writeAt } from "../os/disk/durable_file.ts";
import { BINDING_BYTES, BINDING_OFFSETS, BLOCK_BYTES, LOG_OFFSET } from "../volume/disk/layout.ts";
import { newestSuperblock } from "../volume/disk/superblock.ts";
import { count, flag, list, map, object, optional, text } from "../wire/shape.ts";
import { tryReadAt } from "./disk_content.ts";
import { readMetadataAt } from "./metadata_reader.ts";
import { diskIdentity } from "./identity.ts";

const bindingShape = object({
  /** Grows by one with every update, and selects the copy. */
  serial: count,
  replicaId: text(1, 128),
  /** The sequence number that the superblock had when the disk was last examined. */
  since: count,
  /** The result of that examination, which the next superblock records. */
  finding: optional(object({ changed: text(1, 4096), isPlausible: flag }, "drop")),
  identity: map(text(1, 64), text(1, 4096)),
  /** The oldest comes first. */
  samples: list(object({ offset: count, length: count, sum: count }, "drop")),
}, "drop");

/** The content of one copy. */
export type Binding = ReturnType<typeof bindingShape>;
/** The CRC-32 of at most one block of the data. */
export type Sample = Binding["samples"][number];
/** A range of the data, in bytes. */
export type Range = Pick<Sample, "offset" | "length">;

/**
 * The UUIDs of XFS, LUKS, LVM, GPT, ext4 and btrfs. They tell similar disks apart, and stay the same
 * while the blocks around them are rewritten.
 */
export const LABELS: readonly Range[] = [32, 168, 544, 568, 0x468, 0x10020]
  .map((offset) => ({ offset, length: 16 }));
/** The most samples in a binding. Each costs one read when the replica is opened. */
export const MAX_SAMPLES = 40;
/** The number of newest samples that are never displaced, because they reveal an old copy. */
export const RECENT_SAMPLES = 12;
/** The number of blocks that are sampled at even distances. */
const SPREAD = 8;
const HEADER_BYTES = 8;
const ZEROES = new Uint8Array(BLOCK_BYTES);
const ZERO_BLOCK_SUM = crc32(ZEROES);

/** The checksum of a range of zeroes. */
export function sumOfZeroes(length: number): number {
  return length === BLOCK_BYTES ? ZERO_BLOCK_SUM : crc32(ZEROES.subarray(0, length));
}

/** Whether a range is one of the {@linkcode LABELS}. */
export function isLabel({ offset, length }: Range): boolean {
  return LABELS.some((label) => label.offset === offset && label.length === length);
}

/** Returns a copy of the binding, and its offset in the metadata. */
export function encodeBinding(binding: Binding): [offset: number, bytes: Uint8Array] {
  const content = new TextEncoder().encode(JSON.stringify(binding));
  const bytes = new Uint8Array(BINDING_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, crc32(content));
  view.setUint32(4, content.length);
  bytes.set(content, HEADER_BYTES);
  return [BINDING_OFFSETS[binding.serial % 2]!, bytes];
}

/** Returns null if there is no binding, or if an older version has opened the replica since. */
export function readBinding(metaDisk: string): Binding | null {
  const head = readMetadataAt(metaDisk, 0, LOG_OFFSET);
  const [found, binding] = [newestSuperblock(head), newestCopy(head)];
  if (found.error !== undefined || binding?.replicaId !== found.superblock.replicaId) return null;
  return found.superblock.bound || binding.since === found.sequence ? binding : null;
}

/**
 * Durably binds the metadata to the disk as it is now. The caller must have locked both. Unless
 * `samples` are given, the disk is flushed and sampled.
 */
export function bind(
  { disk, metaDisk }: { readonly disk: string; readonly metaDisk: string },
  { samples, finding }: { samples?: readonly Sample[]; finding?: Binding["finding"] } = {},
): Binding {
  const head = readMetadataAt(metaDisk, 0, LOG_OFFSET);
  const found = newestSuperblock(head);
  if (found.error !== undefined) throw new Error(`${metaDisk} has no superblock: ${found.error}`);
  const before = newestCopy(head);
  const binding = {
    serial: before?.serial ?? 0,
    replicaId: found.superblock.replicaId,
    since: found.sequence,
    ...(finding && { finding }),
    identity: diskIdentity(disk),
    samples: samples ?? takeSamples(disk, found.superblock.size, before?.samples ?? []),
  };
  using file = Deno.openSync(metaDisk, { write: true });
  // Write both copies, so that later updates need no new space in a sparse file.
  for (const _ of BINDING_OFFSETS) {
    binding.serial++;
    writeAt(file, ...encodeBinding(binding));
    file.syncDataSync();
  }
  return binding;
}

/** Returns null for an unreadable range, which the volume can repair from the other replica. */
export function sumAt(disk: string, { offset, length }: Range): number | null {
  const bytes = tryReadAt(disk, offset, length);
  return bytes && crc32(bytes);
}

function takeSamples(disk: string, size: number, earlier: readonly Range[]): Sample[] {
  using file = Deno.openSync(disk);
  file.syncDataSync();
  const spread = Array.from({ length: SPREAD }, (_, i) => size / BLOCK_BYTES * i / SPREAD);
  // The signatures of most formats are in blocks 0, 1, 8 and 16.
  const blocks = [1, 8, 16, ...spread]
    .map((block) => ({ offset: Math.floor(block) * BLOCK_BYTES, length: BLOCK_BYTES }));
  const ranges = [...LABELS, ...blocks, ...earlier.slice(-RECENT_SAMPLES)];
  return [...new Map(ranges.map((range) => [range.offset, range])).values()].flatMap((range) => {
    const sum = range.offset + range.length <= size ? sumAt(disk, range) : null;
    return sum === null ? [] : [{ ...range, sum }];
  });
}

function newestCopy(head: Uint8Array): Binding | undefined {
  return BINDING_OFFSETS.flatMap((offset) => {
    const bytes = head.slice(offset, offset + BINDING_BYTES);
    if (bytes.length < BINDING_BYTES) return [];
    const view = new DataView(bytes.buffer);
    const content = bytes.subarray(HEADER_BYTES, HEADER_BYTES + view.getUint32(4));
    if (content.length === 0 || view.getUint32(0) !== crc32(content)) return [];
    return [bindingShape(JSON.parse(new TextDecoder().decode(content)), "binding")];
  }).sort((one, other) => other.serial - one.serial)[0];
}
