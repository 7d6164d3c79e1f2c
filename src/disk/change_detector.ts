/**
 * Finds out whether another program has used a replica's disk while no agent had it open.
 *
 * | evidence | available |
 * | --- | --- |
 * | the agent found the disk mounted or held | always, once it has seen that |
 * | a digest of the places where file systems begin | after a clean close |
 * | the device's write counter, or the file's modification time | after a clean close |
 * | the device's write counter is above zero | at the first open after a boot |
 * | checksums of superblock sectors, see `sector_watch.ts` | after a crash of the agent or a disk failure |
 *
 * Missing evidence is never an alarm: older programs leave none, and a power loss destroys some.
 */
import { createHash, randomBytes } from "node:crypto";
import { type StateName, statePath } from "../base/state_entries.ts";
import { readState } from "../os/disk/read_state.ts";
import { replaceFile, syncDirectory } from "../os/disk/durable_file.ts";
import type { Superblock } from "../volume/disk/superblock.ts";
import { count, object, optional, text } from "../wire/shape.ts";
import { type WriteStamp, writeStamp } from "./block_device.ts";
import { contentStarts } from "./content_starts.ts";
import { readAt } from "./disk_content.ts";
import { SectorWatch } from "./sector_watch.ts";

/** Bytes from each start that the digest covers. They include the superblock of btrfs. */
const DIGESTED = 68 * 1024;

/** The disk, and where evidence about it is kept. */
export interface DetectorInit {
  readonly volume: string;
  readonly disk: string;
  /** The agent's state directory. */
  readonly state: string;
  /** The agent's runtime directory. */
  readonly runtime: string;
  readonly bootId: string;
}

/** The newest copy of a replica's superblock. */
export interface FoundSuperblock {
  readonly superblock: Superblock;
  readonly sequence: number;
}

/**
 * The result of change detection, which is passed to the volume when it opens; see `VolumeInit`.
 */
export interface Detection {
  readonly changed?: string;
  readonly isPlausible?: boolean;
  readonly bound?: boolean;
  readonly watch?: string;
}

/** The format of the state file `disk-VOLUME.json`. */
export const evidenceShape = object({
  replicaId: text(1, 128),
  /** A change that the superblock may not record yet. */
  changed: optional(text(1, 65536)),
  /** The disk at a clean close. It is void once the superblock has another sequence number. */
  closed: optional(object({
    sequence: count,
    /** Missing if a sector was unreadable. An older version then ignores the file. */
    digest: optional(text(1, 128)),
    device: text(0, 512),
    writes: count,
  }, "drop")),
}, "drop");
type Evidence = ReturnType<typeof evidenceShape>;

/** The evidence about one replica's disk. */
export class ChangeDetector {
  /** Must be told of every write to the disk. */
  readonly sectors: SectorWatch;
  readonly #init: DetectorInit;
  readonly #name: StateName;
  readonly #watchPath: string;
  readonly #stampOf: (path: string, bootId: string) => WriteStamp;

  /** `stampOf` is replaced by tests, which cannot reboot the machine. */
  constructor(init: DetectorInit, stampOf = writeStamp) {
    this.#init = init;
    this.#stampOf = stampOf;
    this.#name = `disk-${init.volume}.json`;
    this.#watchPath = `${init.runtime}/${init.volume}.sectors`;
    this.sectors = new SectorWatch(this.#watchPath, init.disk, init.bootId);
  }

  /** Records durably that another program has used this replica's disk. */
  suspect({ replicaId }: Superblock, reason: string): void {
    const known = this.#read();
    if (known?.replicaId === replicaId && known.changed !== undefined) return;
    this.#write({ replicaId, changed: reason });
  }

  /**
   * Checks the locked disk for outside changes before the agent writes to it, and starts watching
   * it. If `lostCache` is true, the disk may have dropped the agent's unflushed writes.
   */
  open(found: FoundSuperblock, lostCache: boolean): Detection {
    const { superblock } = found;
    const changed = this.#judge(found, lostCache);
    const detection = changed === null ? {} : { changed };
    const watch = superblock.watch ?? randomBytes(8).toString("hex");
    try {
      // Save a detected change first. The new watch overwrites the evidence, and this start may
      // fail before the superblock records the change.
      if (changed !== null) this.suspect(superblock, changed);
      this.sectors.begin(watch, superblock.size);
      return { ...detection, watch };
    } catch {
      // Open the volume even if the evidence cannot be saved, as on a full file system. Omitting
      // `watch` invalidates the old checksums.
      return detection;
    }
  }

  /** Whether the evidence is that of a different device or of different content. */
  disproves({ superblock, sequence }: FoundSuperblock, lostCache: boolean): boolean {
    const { disk, bootId } = this.#init;
    const { replicaId, closed: last } = this.#read() ?? {};
    const closed = replicaId === superblock.replicaId && last?.sequence === sequence ? last : null;
    const isComparable = closed?.device.startsWith(`device ${bootId} `);
    if (isComparable) return closed!.device !== this.#stampOf(disk, bootId).device;
    return !lostCache && this.#judgeContent(superblock, closed?.digest) !== null;
  }

  /** Whether the content that {@linkcode disproves} examines is readable. */
  canCompare({ superblock }: FoundSuperblock): boolean {
    return this.#digest(superblock.size) !== undefined;
  }

  /** Removes the note of a detected change, once the superblock records that change durably. */
  opened(): void {
    if (this.#read()?.changed === undefined) return;
    Deno.removeSync(statePath(this.#init.state, this.#name));
    syncDirectory(this.#init.state);
  }

  /** Records the state of the disk after a clean close, when no write is in flight any more. */
  recordCleanClose({ superblock, sequence }: FoundSuperblock): void {
    const { disk, bootId } = this.#init;
    using file = Deno.openSync(disk);
    // Flush before reading the write counter, because a later writeback would look like another
    // program's write.
    file.syncDataSync();
    const { device, writes } = this.#stampOf(disk, bootId);
    const digest = this.#digest(superblock.size);
    const closed = { sequence, ...(digest && { digest }), device, writes };
    this.#write({ replicaId: superblock.replicaId, closed });
    Deno.removeSync(this.#watchPath);
  }

  #judge({ superblock, sequence }: FoundSuperblock, lostCache: boolean): string | null {
    const { disk, bootId } = this.#init;
    const stored = this.#read();
    const known = stored?.replicaId === superblock.replicaId ? stored : null;
    if (known?.changed !== undefined) return known.changed;
    const closed = known?.closed?.sequence === sequence ? known.closed : undefined;
    // Skip the write counter after a crash of the agent, because it then includes the agent's own
    // writes.
    if (!this.sectors.wasLeftOpen) {
      const { device, writes, sinceBoot } = this.#stampOf(disk, bootId);
      if (closed?.device === device && writes > closed.writes) {
        return `${disk} was written after the agent had closed it`;
      }
      if (sinceBoot && writes > 0 && superblock.bootId !== bootId) {
        return `${disk} was written between the boot and the start of the agent`;
      }
    }
    if (lostCache) return this.#judgeSectors(superblock.watch, lostCache);
    return this.#judgeContent(superblock, closed?.digest);
  }

  #judgeContent({ size, watch }: Superblock, digest: string | undefined): string | null {
    const { disk } = this.#init;
    const present = digest && this.#digest(size);
    if (present !== undefined && present !== digest) {
      return `the content of ${disk} has changed since the agent closed it`;
    }
    return this.#judgeSectors(watch, false);
  }

  #judgeSectors(watch: string | undefined, lostCache: boolean): string | null {
    const { disk } = this.#init;
    return this.sectors.differs(watch, lostCache)
      ? `a file system's superblock on ${disk} has changed since the agent last ran`
      : null;
  }

  #digest(size: number): string | undefined {
    const { disk } = this.#init;
    const hash = createHash("sha256");
    try {
      for (const start of contentStarts(disk, size)) {
        hash.update(readAt(disk, start, Math.min(DIGESTED, size - start)));
      }
    } catch {
      // An unreadable block is no evidence, and the volume can repair it from the other replica.
      return undefined;
    }
    return hash.digest("hex");
  }

  #write(evidence: Evidence): void {
    const bytes = new TextEncoder().encode(JSON.stringify(evidence));
    replaceFile(this.#init.state, this.#name, bytes).close();
  }

  #read(): Evidence | null {
    // A missing or damaged file is no evidence.
    return readState(statePath(this.#init.state, this.#name), evidenceShape);
  }
}
