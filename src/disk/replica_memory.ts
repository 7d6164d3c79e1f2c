/**
 * The facts that a node stores about a replica outside its disk: the sequence number of the
 * metadata and the identity of the data disk. Without them, an old copy of the disk or a replaced
 * data disk would appear intact, and the peer would send only the changes since the last
 * connection.
 */
import { replaceFile } from "../os/disk/durable_file.ts";
import { newestSuperblock } from "../volume/disk/superblock.ts";
import { count, flag, map, object, optional, ShapeError, text } from "../wire/shape.ts";
import type { DiskIdentity } from "./block_device.ts";
import { DiskError, type ReplicaPlaces } from "./disk.ts";

interface Remembered {
  readonly replicaId: string;
  /** Bytes that it held. */
  readonly size?: number;
  /** Bytes that it was about to hold. */
  readonly next?: number;
  /** Sequence number that the superblock had reached, durably. */
  readonly sequence: number;
  /** Of the data's disk, where the metadata are on another one. */
  readonly data: DiskIdentity;
  /** The disk may have lost its cache since it was opened. */
  readonly cacheLost: boolean;
}

/** The format of the state file `replica-VOLUME.json`. */
export const memoryShape = object({
  replicaId: text(1, 128),
  size: optional(count),
  next: optional(count),
  sequence: count,
  data: map(text(1, 64), text(1, 4096)),
  cacheLost: flag,
}, "refuse");

/** One replica's. Its file can be removed: then the disk is believed once. */
export class ReplicaMemory {
  readonly #places: ReplicaPlaces;
  readonly #directory: string;
  readonly #name: string;
  readonly #replicated: boolean;

  /**
   * `directory`: the agent's state directory. `replicated`: there is another replica; the only one may
   * be a backup that was put back.
   */
  constructor(directory: string, places: ReplicaPlaces, replicated: boolean) {
    this.#directory = directory;
    this.#places = places;
    this.#replicated = replicated;
    this.#name = `replica-${places.volume}.json`;
  }

  /**
   * Bytes that the replica may hold: as last known, and as it was about to. An agent whose configuration
   * says more, since the volume grew while it was away, finds the metadata behind the data by them.
   */
  get sizes(): readonly number[] {
    const { size, next } = this.#read() ?? {};
    return [size, next].filter((each) => each !== undefined);
  }

  /** Whether the disk lost its cache in the last run. */
  get lostCache(): boolean {
    return this.#read()?.cacheLost ?? false;
  }

  /**
   * Throws a {@linkcode DiskError} if the metadata or the data are not those of the last time. Returns
   * whether the disk lost its cache then.
   */
  check(metadata: Uint8Array, data: DiskIdentity): boolean {
    const found = this.#present(metadata, data);
    const before = this.#read();
    if (found === null || before === null || found.replicaId !== before.replicaId) return false;
    const { volume, disk, metaDisk } = this.#places;
    const recreate = `To DISCARD the data on ${disk} and resynchronize it from the other node, ` +
      `run "bascule volume create ${volume} --force". If the other node is permanently lost, ` +
      `keep the data on ${disk} with "bascule volume create ${volume} --keep-data --force", ` +
      `then run "bascule volume promote ${volume} --force"`;
    if (this.#replicated && found.sequence < before.sequence) {
      throw new DiskError(
        `${metaDisk === "internal" ? disk : metaDisk} holds an old copy of the replica of ` +
          `volume ${volume} (metadata update ${found.sequence}, expected at least ` +
          `${before.sequence}). Reattach the correct disk if you have it. ${recreate}`,
      );
    }
    const other = Object.keys(found.data).find((name) =>
      before.data[name] !== undefined && before.data[name] !== found.data[name]
    );
    if (other === undefined) return before.cacheLost;
    throw new DiskError(
      `${disk} is not the disk that ${metaDisk} describes (${other} ${found.data[other]}, ` +
        `expected ${before.data[other]}). Reattach the correct disk if you have it. ` +
        `${recreate}. If you moved all the data to ${disk} on purpose, remove ` +
        `${this.#directory}/${this.#name}`,
    );
  }

  /** Remembers what these metadata say. They must be durable: a later start insists on them. */
  remember(metadata: Uint8Array, data: DiskIdentity): void {
    const found = this.#present(metadata, data);
    if (found !== null) this.#write(found);
  }

  /** The replica is about to hold so many bytes: it may, before anybody can remember that it does. */
  growing(size: number): void {
    const before = this.#read();
    if (before !== null) this.#write({ ...before, next: size });
  }

  /** The next run must not take what the disk had completed for stable. */
  cacheLost(): void {
    const before = this.#read();
    if (before !== null) this.#write({ ...before, cacheLost: true });
  }

  #write(remembered: Remembered): void {
    const bytes = new TextEncoder().encode(JSON.stringify(remembered));
    replaceFile(this.#directory, this.#name, bytes).close();
  }

  #present(metadata: Uint8Array, data: DiskIdentity): Remembered | null {
    const newest = newestSuperblock(metadata);
    if (newest.superblock === undefined) return null;
    return {
      replicaId: newest.superblock.replicaId,
      size: newest.superblock.size,
      sequence: newest.sequence,
      data,
      cacheLost: false,
    };
  }

  #read(): Remembered | null {
    try {
      const text = Deno.readTextFileSync(`${this.#directory}/${this.#name}`);
      return memoryShape(JSON.parse(text), this.#name);
    } catch (error) {
      const damaged = error instanceof SyntaxError || error instanceof ShapeError;
      // A damaged one is worth as much as none: it is written anew in a moment.
      if (damaged || error instanceof Deno.errors.NotFound) return null;
      throw error;
    }
  }
}
