/**
 * Checksums of the sectors in which file systems keep their superblocks, updated before each write
 * of the agent to one of them. After a crash of the agent, a sector with other content proves that
 * another program has written to the disk.
 *
 * The file is in the runtime directory and is never synced, so it is valid in one boot only. It holds
 * 64-bit floats: the checksums of the boot id and of the superblock's `watch`, then for each sector
 * its offset and its checksums before and after the latest write.
 *
 * After a failure of the disk, a sector has further rows for all contents since the last flush. The
 * second float then has a different value, so that older versions ignore the file.
 */
import { crc32 } from "node:zlib";
import { writeAt } from "../os/disk/durable_file.ts";
import { contentStarts } from "./content_starts.ts";
import { tryReadAt } from "./disk_content.ts";
import { SectorHistory, UNKNOWN } from "./sector_history.ts";

const SECTOR = 512;
/** From the start of a file system: the superblocks of XFS, of ext2 to ext4, and of btrfs. */
const SUPERBLOCKS = [0, 1024, 65536];
const HEADER = 2;
const ROW = 3;
const FLOAT = Float64Array.BYTES_PER_ELEMENT;

/** The second float of a file that was written after a failure. */
function afterFailure(watchSum: number): number {
  return -1 - watchSum;
}

/** The sectors of one replica's disk. */
export class SectorWatch {
  readonly #path: string;
  readonly #disk: string;
  readonly #boot: number;
  #table: Float64Array = new Float64Array(0);
  #file: Deno.FsFile | null = null;
  #history = new SectorHistory();
  #hasFailed = false;

  /** `path`: of the file with the checksums. */
  constructor(path: string, disk: string, bootId: string) {
    this.#path = path;
    this.#disk = disk;
    this.#boot = crc32(bootId);
  }

  /** Whether an agent has opened the disk in this boot and has not closed it cleanly. */
  get wasLeftOpen(): boolean {
    return this.#read()[0] === this.#boot;
  }

  /**
   * Whether a sector has changed since the agent left it. `id` is the superblock's `watch` field.
   * If the disk has lost its cache, only a file that was written after that failure is evidence.
   */
  differs(id: string | undefined, lostCache: boolean): boolean {
    const table = this.#read();
    if (id === undefined || table[0] !== this.#boot) return false;
    const applies = table[1] === afterFailure(crc32(id)) || !lostCache && table[1] === crc32(id);
    if (!applies) return false;
    return Map.groupBy(rowsOf(table), ({ offset }) => offset).entries().some(([offset, rows]) => {
      const sums = rows.flatMap(({ sums }) => sums);
      return !sums.includes(UNKNOWN) && ![UNKNOWN, ...sums].includes(this.#sumAt(offset));
    });
  }

  /** Starts from the present content of a volume of `size` bytes. Throws if that fails. */
  begin(id: string, size: number): void {
    const offsets = contentStarts(this.#disk, size, "usual")
      .flatMap((start) => SUPERBLOCKS.map((at) => start + at))
      .filter((offset) => offset + SECTOR <= size).sort((one, other) => one - other);
    const rows = offsets.flatMap((offset) => {
      const sum = this.#sumAt(offset);
      return [offset, sum, sum];
    });
    const table = Float64Array.from([this.#boot, crc32(id), ...rows]);
    this.#file = Deno.openSync(this.#path, {
      write: true,
      create: true,
      truncate: true,
      mode: 0o600,
    });
    this.#write(0, table);
    this.#table = table;
  }

  /** Continues a watch that was begun and closed before any write. Returns whether that succeeded. */
  resume(): boolean {
    try {
      this.#file = Deno.openSync(this.#path, { write: true });
    } catch {
      return false;
    }
    this.#table = this.#read();
    return this.#table.length > 0;
  }

  /**
   * Called before the agent writes `bytes`, starting at index `at`. `bytes` is null if the range
   * will be discarded or zeroed.
   */
  writing(offset: number, length: number, bytes: Uint8Array | null, at: number): void {
    const table = this.#table;
    const end = offset + length;
    for (let row = HEADER; row < table.length && table[row]! < end; row += ROW) {
      const sector = table[row]!;
      if (sector + SECTOR <= offset) continue;
      const from = at + sector - offset;
      const isWhole = bytes !== null && sector >= offset && sector + SECTOR <= end;
      const sum = isWhole ? crc32(bytes.subarray(from, from + SECTOR)) : UNKNOWN;
      // Writes to one sector never overlap, so the previous one has reached the disk.
      this.#history.overwritten(sector, table[row + 1]!);
      table[row + 1] = table[row + 2]!;
      table[row + 2] = sum;
      this.#store(row);
    }
  }

  /** Called before the agent flushes the disk. The result must be called if the flush succeeds. */
  flushing(): () => void {
    const flush = this.#history.flushing();
    return () => {
      // A failed write has not replaced the earlier content, whatever is flushed later.
      if (!this.#hasFailed) this.#history.flushed(flush);
    };
  }

  /** A write has failed or was lost, so a sector may hold any content since the last flush. */
  failed(): void {
    if (this.#hasFailed || this.#file === null) return;
    this.#hasFailed = true;
    this.#store(HEADER);
  }

  /** Stops watching. The file stays for the next start of the agent. */
  close(): void {
    this.#table = new Float64Array(0);
    this.#history = new SectorHistory();
    this.#hasFailed = false;
    this.#file?.close();
    this.#file = null;
  }

  #store(row: number): void {
    if (this.#table.length === 0) return;
    try {
      if (this.#hasFailed) this.#storeHistory();
      else this.#write(row, this.#table.subarray(row, row + ROW));
    } catch {
      this.#abandon();
    }
  }

  #storeHistory(): void {
    const rows = rowsOf(this.#table).flatMap(({ offset, sums }) =>
      [...this.#history.sumsAt(offset), ...sums].flatMap((sum) => [offset, sum, sum])
    );
    // The second float comes last, so that a crash never leaves a valid file with missing rows.
    this.#file!.truncateSync(FLOAT);
    this.#write(HEADER, Float64Array.from(rows));
    this.#write(1, Float64Array.of(afterFailure(this.#table[1]!)));
  }

  #write(index: number, { buffer, byteOffset, byteLength }: Float64Array): void {
    writeAt(this.#file!, index * FLOAT, new Uint8Array(buffer, byteOffset, byteLength));
  }

  #abandon(): void {
    this.#table = new Float64Array(0);
    try {
      this.#file!.truncateSync(HEADER * FLOAT);
    } catch {
      // The volume must keep running. At worst, the disk is compared needlessly after a crash.
    }
  }

  #sumAt(offset: number): number {
    const sector = tryReadAt(this.#disk, offset, SECTOR);
    return sector === null ? UNKNOWN : crc32(sector);
  }

  #read(): Float64Array {
    try {
      const { buffer, length } = Deno.readFileSync(this.#path);
      return new Float64Array(buffer, 0, Math.floor(length / FLOAT));
    } catch {
      return new Float64Array(0);
    }
  }
}

function rowsOf(table: Float64Array): { offset: number; sums: number[] }[] {
  const rows = [];
  for (let row = HEADER; row + ROW <= table.length; row += ROW) {
    rows.push({ offset: table[row]!, sums: [...table.subarray(row + 1, row + ROW)] });
  }
  return rows;
}
