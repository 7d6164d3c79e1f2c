/** The places that hold a guest's record: a file, or a small volume without a file system. */
import { ifMissing, putFile } from "./files.ts";
import { digestOf } from "./record.ts";

/** Stores a single string. A write is atomic and durable. */
export interface Store {
  /** The name of the store in messages. */
  readonly title: string;
  /** Returns "" if nothing has been written. */
  read(signal: AbortSignal): Promise<string>;
  write(text: string, signal: AbortSignal): Promise<void>;
}

/** An open volume. */
export interface Blocks extends Disposable {
  /** Reads whole blocks. */
  read(offset: number, length: number): Promise<Uint8Array<ArrayBuffer>>;
  /** Resolves when these whole blocks are on stable storage. */
  write(offset: number, bytes: Uint8Array): Promise<void>;
}

export function fileStore(path: string): Store {
  return {
    title: path,
    read: async () => await Deno.readTextFile(path).catch(ifMissing) ?? "",
    write: (text) => putFile(path, new TextEncoder().encode(text)),
  };
}

const BLOCK = 4096;
/** The header and both slots fit into 4 MiB. Their positions do not depend on the volume's size. */
const SLOT = (2 << 20) - BLOCK;
const MAGIC = "bascule-guest-state-1";
const HEADER = new RegExp(`^${MAGIC} ([01]) (\\d{1,7}) ([\\da-f]{64})\n`);

/**
 * A store on a volume. A write fills the unused one of two slots, and then commits it in the first
 * sector. A volume with any other content is refused, because it may be a disk of the guest.
 */
export function volumeStore(name: string, open: (signal: AbortSignal) => Promise<Blocks>): Store {
  const title = `volume ${name}`;
  return {
    title,
    async read(signal) {
      using blocks = await open(signal);
      const header = await readHeader(blocks, title);
      if (header === undefined || header.length === 0) return "";
      const { slot, length, sha256 } = header;
      const bytes = (await blocks.read(BLOCK + slot * SLOT, rounded(length))).subarray(0, length);
      if (await digestOf(bytes) === sha256) return new TextDecoder().decode(bytes);
      throw new Error(`the guest's state on ${title} is damaged. Restore the volume from a backup`);
    },
    async write(text, signal) {
      const bytes = new TextEncoder().encode(text);
      if (bytes.length > SLOT) throw new Error("the compressed state is larger than 2 MiB");
      using blocks = await open(signal);
      const header = await readHeader(blocks, title);
      // Write an empty header first, or an interrupted first write would look like foreign data.
      if (header === undefined) await commit(blocks, 0, new Uint8Array());
      const slot = 1 - (header?.slot ?? 0);
      await blocks.write(BLOCK + slot * SLOT, padded(bytes));
      await commit(blocks, slot, bytes);
    },
  };
}

async function readHeader(blocks: Blocks, title: string) {
  const found = HEADER.exec(new TextDecoder().decode(await blocks.read(0, BLOCK)));
  if (found) return { slot: Number(found[1]), length: Number(found[2]), sha256: found[3] };
  if ((await blocks.read(0, 1 << 20)).every((byte) => byte === 0)) return undefined;
  throw new Error(
    `${title} contains other data than a guest's state. Use a new volume, or fill the first ` +
      "MiB of this volume with zeroes if its data is not needed",
  );
}

async function commit(blocks: Blocks, slot: number, bytes: Uint8Array<ArrayBuffer>): Promise<void> {
  const header = `${MAGIC} ${slot} ${bytes.length} ${await digestOf(bytes)}\n`;
  await blocks.write(0, padded(new TextEncoder().encode(header)));
}

function rounded(length: number): number {
  return Math.ceil(length / BLOCK) * BLOCK;
}

function padded(bytes: Uint8Array): Uint8Array {
  const whole = new Uint8Array(rounded(bytes.length));
  whole.set(bytes);
  return whole;
}
