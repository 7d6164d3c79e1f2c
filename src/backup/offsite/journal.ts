/**
 * Holds the patches of an update until all of them have arrived. A record has the offset of its range
 * (8 bytes, big-endian), the size of the compressed patch (4), the patch's SHA-256, a CRC-32 of these
 * fields (4), and then the compressed patch.
 */
import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import { writeAt } from "../../os/disk/durable_file.ts";
import { readFrom } from "../image.ts";
import { BackupError, type Extent, unpack } from "../patch.ts";

const [SIZE_AT, SUM_AT, CRC_AT, HEADER_BYTES] = [8, 12, 44, 48];

/** Appends a record. */
export function appendRecord(
  file: Deno.FsFile,
  offset: number,
  sum: string,
  packed: Uint8Array,
): void {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeBigUInt64BE(BigInt(offset));
  header.writeUInt32BE(packed.length, SIZE_AT);
  header.write(sum, SUM_AT, "hex");
  header.writeUInt32BE(crc32(header.subarray(0, CRC_AT)), CRC_AT);
  writeAt(file, file.statSync().size, Buffer.concat([header, packed]));
}

/** The extents in the first records, with their offsets in the image. Throws at any damage. */
export function* readRecords(path: string, records: number): Generator<Extent> {
  using file = Deno.openSync(path);
  const { size } = file.statSync();
  const damaged = new BackupError(
    `${path} is damaged, so the image may be a mixture of two snapshots. If the cluster still ` +
      'exists, run "bascule offsite reset"',
  );
  let at = 0;
  const take = (length: number) => {
    if ((at += length) > size) throw damaged;
    return readFrom(file, at - length, length);
  };
  for (let left = records; left > 0; left--) {
    const header = Buffer.from(take(HEADER_BYTES));
    if (header.readUInt32BE(CRC_AT) !== crc32(header.subarray(0, CRC_AT))) throw damaged;
    const extents = unpack(
      header.toString("hex", SUM_AT, CRC_AT),
      take(header.readUInt32BE(SIZE_AT)),
    );
    if (extents === null) throw damaged;
    const start = Number(header.readBigUInt64BE());
    for (const { offset, data } of extents) yield { offset: start + offset, data };
  }
}
