/**
 * The facts that a node stores about a replica outside its disk: the sequence number of the
 * metadata and the identity of the data disk. Without them, an old copy of the disk or a replaced
 * data disk would appear intact, and the peer would send only the changes since the last
 * connection.
 */
import { type StateName, statePath } from "../base/state_entries.ts";
import { readStateStrictly } from "../os/disk/read_state.ts";
import { SEE_HEALTH } from "../protocol/wording.ts";
import { replaceFile } from "../os/disk/durable_file.ts";
import { newestSuperblock } from "../volume/disk/superblock.ts";
import { count, flag, map, object, optional, text } from "../wire/shape.ts";
import { type ReplicaLocation, WrongDisk } from "./disk.ts";
import { type DiskIdentity, diskIdentity } from "./identity.ts";

interface StoredState {
  readonly replicaId: string;
  /** The last known size of the replica in bytes. */
  readonly size?: number;
  /** The size in bytes to which the replica was about to grow. */
  readonly next?: number;
  /** The sequence number of the last superblock that is known to have been durable. */
  readonly sequence: number;
  /** The identity of the data disk. Its key `home` identifies the state directory. */
  readonly data: DiskIdentity;
  /** The disk may have lost its cache since it was opened. */
  readonly cacheLost: boolean;
}

/** The format of the state file `replica-VOLUME.json`. */
export const replicaStateShape = object({
  replicaId: text(1, 128),
  size: optional(count),
  next: optional(count),
  sequence: count,
  data: map(text(1, 64), text(1, 4096)),
  cacheLost: flag,
}, "refuse");

/** The state file of one replica. */
export class ReplicaStateFile {
  readonly #location: ReplicaLocation;
  readonly directory: string;
  readonly #name: StateName;
  readonly isReplicated: boolean;

  /**
   * `directory` is the agent's state directory. If the volume is not `replicated`, an old copy of
   * the disk is accepted, because it may be a restored backup.
   */
  constructor(directory: string, location: ReplicaLocation, replicated: boolean) {
    this.directory = directory;
    this.#location = location;
    this.isReplicated = replicated;
    this.#name = `replica-${location.volume}.json`;
  }

  /**
   * The sizes that the replica may have: the last known one, and the one to which it was growing.
   * They locate the internal metadata if the configured size was increased while this node was
   * down.
   */
  get sizes(): readonly number[] {
    const { size, next } = this.#read() ?? {};
    return [size, next].filter((each) => each !== undefined);
  }

  /** The replica that was last open. `isCopied` if that was recorded in a different directory. */
  get lastOpened(): StoredState & { readonly isCopied: boolean } | null {
    const stored = this.#read();
    return stored && { ...stored, isCopied: stored.data.home !== this.#home };
  }

  get #home(): string {
    const { inode, born = "" } = diskIdentity(this.directory);
    return `${inode} ${born}`;
  }

  /** Whether the disk lost its write cache while the replica was last open. */
  get lostCache(): boolean {
    return this.#read()?.cacheLost ?? false;
  }

  /**
   * Throws a {@linkcode WrongDisk} if the metadata is an old copy.
   * Returns whether the disk lost its cache in the last run.
   */
  check(metadata: Uint8Array): boolean {
    const found = this.#present(metadata, {});
    const before = this.#read();
    if (found === null || before === null || found.replicaId !== before.replicaId) return false;
    const { volume, disk, metaDisk } = this.#location;
    const recreate =
      `${SEE_HEALTH}. If both nodes have old copies, see "Continuing from old copies ` +
      'of both disks" in the manual';
    if (this.isReplicated && found.sequence < before.sequence) {
      throw new WrongDisk(
        `${metaDisk === "internal" ? disk : metaDisk} holds an old copy of the replica of ` +
          `volume ${volume} (metadata update ${found.sequence}, expected at least ` +
          `${before.sequence}). Reattach the correct disk if you have it. ${recreate}`,
      );
    }
    return before.cacheLost;
  }

  /**
   * Saves the state of this metadata. It must be durable, because the next start rejects anything
   * older.
   */
  save(metadata: Uint8Array, data: DiskIdentity): void {
    const found = this.#present(metadata, { ...data, home: this.#home });
    if (found !== null) this.#write(found);
  }

  /**
   * Saves the new size before the replica grows, because the agent could crash right after the
   * growth.
   */
  growing(size: number): void {
    const before = this.#read();
    if (before !== null) this.#write({ ...before, next: size });
  }

  /** Tells the next run that writes which the disk had completed may have been lost. */
  cacheLost(): void {
    const before = this.#read();
    if (before !== null) this.#write({ ...before, cacheLost: true });
  }

  #write(remembered: StoredState): void {
    const bytes = new TextEncoder().encode(JSON.stringify(remembered));
    replaceFile(this.directory, this.#name, bytes).close();
  }

  #present(metadata: Uint8Array, data: DiskIdentity): StoredState | null {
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

  #read(): StoredState | null {
    // A damaged file is treated like a missing one. It is rewritten once the volume has opened.
    return readStateStrictly(statePath(this.directory, this.#name), replicaStateShape);
  }
}
