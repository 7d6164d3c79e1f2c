/**
 * The file that describes one backup. It has a line of JSON, then the SHA-256 of each 2 MiB of the
 * volume (all zero for a range of zeroes), and finally the SHA-256 of everything before.
 */
import { createHash } from "node:crypto";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";
import { concat, encode } from "../wire/link_messages.ts";
import { count, name, object } from "../wire/shape.ts";
import { labelShape } from "../wire/snapshot_frames.ts";

/** The bytes of the volume in one object. The last object may be shorter. */
export const OBJECT_BYTES = 2 << 20;
/** The length of a SHA-256. */
export const SUM_BYTES = 32;

/** A failure whose message is meant for the administrator. */
export class BackupError extends Error {
  override readonly name = "BackupError";
}

const headShape = object({
  cluster: name,
  snapshot: labelShape,
  /** The number of backups since the last one that read the whole volume. */
  increments: count,
}, "drop");

/** The first line of a manifest. */
export type BackupHead = ReturnType<typeof headShape>;

/** One backup. It is complete, so it does not depend on any other. */
export class Manifest {
  readonly head: BackupHead;
  /** The number of ranges. */
  readonly length: number;
  readonly #sums: Uint8Array;

  /** Describes a volume that holds only zeroes. */
  constructor(head: BackupHead) {
    this.head = head;
    this.length = Math.ceil(head.snapshot.size / OBJECT_BYTES);
    this.#sums = new Uint8Array(this.length * SUM_BYTES);
  }

  /** Returns null if the bytes are damaged. */
  static decode(bytes: Uint8Array): Manifest | null {
    const content = bytes.subarray(0, -SUM_BYTES);
    if (sumOf(content) !== bytes.subarray(-SUM_BYTES).toHex()) return null;
    const start = content.indexOf(10) + 1;
    try {
      const json = JSON.parse(new TextDecoder().decode(content.subarray(0, start)));
      const manifest = new Manifest(headShape(json, "backup"));
      if (content.length - start !== manifest.#sums.length) return null;
      manifest.#sums.set(content.subarray(start));
      return manifest;
    } catch {
      return null;
    }
  }

  /** The content of the file. */
  encode(): Uint8Array {
    const content = concat(encode(`${JSON.stringify(this.head)}\n`), this.#sums);
    return concat(content, Uint8Array.fromHex(sumOf(content)));
  }

  /** The size of a range. */
  bytesOf(index: number): number {
    return Math.min(OBJECT_BYTES, this.head.snapshot.size - index * OBJECT_BYTES);
  }

  /** The object that holds a range, or null if the range holds only zeroes. */
  get(index: number): string | null {
    const sum = this.#sums.subarray(index * SUM_BYTES, (index + 1) * SUM_BYTES);
    return sum.some((byte) => byte !== 0) ? sum.toHex() : null;
  }

  /** Records the object of a range. */
  set(index: number, sum: string): void {
    this.#sums.set(Uint8Array.fromHex(sum), index * SUM_BYTES);
  }

  /** The objects that this backup needs. One may occur several times. */
  *objects(): Generator<string> {
    for (let index = 0; index < this.length; index++) {
      const sum = this.get(index);
      if (sum !== null) yield sum;
    }
  }
}

/** The SHA-256 in hexadecimal, which is also the name of an object. */
export function sumOf(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}

/** Returns the content of an object, or null if it does not match its name. */
export async function unpack(sum: string, packed: Uint8Array): Promise<Uint8Array | null> {
  const data = await promisify(gunzip)(packed, { maxOutputLength: OBJECT_BYTES }).catch(() => null);
  return data !== null && sumOf(data) === sum ? data : null;
}
