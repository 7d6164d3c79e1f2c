/**
 * The backups of one volume in a directory. Every file is written under a temporary name, synced and
 * renamed, and a manifest is written only after its objects. An interruption therefore harms no
 * backup, and the next attempt reuses the objects that have arrived.
 */
import { syncDirectory } from "../os/disk/files.ts";
import { encode, NOTHING } from "../wire/link_messages.ts";
import { exists, writeTo } from "./image.ts";
import { type BackupHead, Manifest, type Reference } from "./manifest.ts";
import {
  assemble,
  BackupError,
  BusyError,
  differences,
  encodePatch,
  type Extent,
  pack,
  pieceSums,
  RANGE_BYTES,
  sumOf,
  unpack,
} from "./patch.ts";

const FORMAT = "bascule backup 1\n";
const DAMAGED = ".damaged";

/** `list` takes no lock, `read` takes a shared one, and the others take an exclusive one. */
export type Access = "list" | "read" | "repair" | "write";

/** A backup in a list. `head` is null if its manifest is damaged. */
export interface Listed {
  readonly id: number;
  readonly head: BackupHead | null;
}

/** The result of reading all objects. */
export interface Verification {
  readonly backups: number;
  readonly objects: number;
  /** The backups that cannot be restored completely. */
  readonly damaged: readonly number[];
}

/** An open repository. Its methods must be called one at a time, with validated arguments. */
export class Folder {
  readonly #path: string;
  readonly #lock: Deno.FsFile;
  readonly #mayWrite: boolean;

  /** The root is never created, because it may be on a file system that is not mounted. */
  constructor(root: string, volume: string, access: Access) {
    const path = this.#path = `${root}/${volume}`;
    if (!exists(root)) throw new BackupError(`the directory ${root} does not exist`);
    if (!exists(`${path}/format`)) {
      if (access !== "write") throw new BackupError(`there is no backup of volume ${volume}`);
      Deno.mkdirSync(path, { recursive: true, mode: 0o700 });
      if (names(path).length > 0) throw new BackupError(`${path} already contains other files`);
    }
    const write = this.#mayWrite = access === "write" || access === "repair";
    this.#lock = Deno.openSync(`${path}/format`, { read: true, write, create: write });
    try {
      if (access !== "list" && !this.#lock.tryLockSync(write)) {
        throw new BusyError("another command is using the backups. Try again later");
      }
      const format = Deno.readTextFileSync(`${path}/format`);
      if (format === "" && access === "write") this.#initialize(root);
      else if (format !== FORMAT) throw new BackupError(`${path} has an unsupported format`);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Releases the lock. */
  close(): void {
    this.#lock.close();
  }

  /** All backups, the oldest first. */
  list(): Listed[] {
    return this.#ids().map((id) => ({
      id,
      head: Manifest.decode(this.manifest(id))?.head ?? null,
    }));
  }

  /** The file of a backup. */
  manifest(id: number): Uint8Array {
    const path = `${this.#path}/backups/${id}`;
    if (!exists(path)) throw new BackupError(`there is no backup ${id}`);
    return readUnlessBad(path);
  }

  /** Whether an object is present. */
  has(sum: string): boolean {
    return exists(this.#objectPath(sum));
  }

  /** The compressed content of an object. */
  get(sum: string): Uint8Array {
    return Deno.readFileSync(this.#objectPath(sum));
  }

  /** Checks and stores an object. */
  put(sum: string, packed: Uint8Array): void {
    if (unpack(sum, packed) === null) throw new BackupError(`object ${sum} arrived damaged`);
    Deno.mkdirSync(`${this.#path}/objects/${sum.slice(0, 2)}`, { recursive: true });
    this.#write(this.#objectPath(sum), packed);
  }

  /** The content of an object, or null. A damaged one is renamed, so that it counts as missing. */
  load(sum: string): Extent[] | null {
    if (!this.has(sum)) return null;
    const path = this.#objectPath(sum);
    const extents = unpack(sum, readUnlessBad(path));
    if (extents === null && this.#mayWrite) Deno.renameSync(path, path + DAMAGED);
    return extents;
  }

  /** The checksums of the range that consists of these patches, or null if one is damaged. */
  sums(patches: readonly string[], length: number): Uint8Array | null {
    const range = this.#range(patches);
    return range && pieceSums(range.subarray(0, length));
  }

  /** Stores one patch with the effect of all but the first `kept`. Null: one is damaged. */
  merge(patches: readonly string[], kept: number): Reference | null {
    const [before, after] = [this.#range(patches.slice(0, kept)), this.#range(patches)];
    if (before === null || after === null) return null;
    const patch = encodePatch(differences(after, before));
    const sum = sumOf(patch);
    this.put(sum, pack(patch));
    return { sum, bytes: patch.length };
  }

  /** The manifest that an interrupted backup has left, or no bytes. */
  unfinished(): Uint8Array {
    const path = `${this.#path}/unfinished`;
    return exists(path) ? readUnlessBad(path) : NOTHING;
  }

  /** Records how far a backup has come. */
  checkpoint(manifest: Uint8Array): void {
    this.#write(`${this.#path}/unfinished`, manifest);
  }

  /** Adds a backup whose objects are all present, and returns its id. */
  commit(bytes: Uint8Array): number {
    if (!this.#isComplete(bytes)) throw new BackupError("the new backup is incomplete");
    const objects = `${this.#path}/objects`;
    for (const name of [...this.#prefixes(), "."]) syncDirectory(`${objects}/${name}`);
    const id = (this.#ids().at(-1) ?? 0) + 1;
    this.#write(`${this.#path}/backups/${id}`, bytes);
    syncDirectory(`${this.#path}/backups`);
    this.#remove("unfinished");
    return id;
  }

  /**
   * Deletes the backups before the newest `keep` complete ones, and then unneeded objects. With
   * `lineage`, other lineages are spared, so that an empty new volume cannot displace the lost one.
   */
  prune(keep: number, lineage?: string): void {
    // Listing the objects once is much faster than looking each one up for every backup.
    const [present, needed] = [new ObjectSet(), new ObjectSet()];
    for (const sum of this.#objects()) present.add(sum);
    let isKnown = true;
    for (const id of this.#ids().reverse()) {
      const manifest = Manifest.decode(this.manifest(id));
      const isSpared = lineage !== undefined && (manifest?.head.lineage ?? lineage) !== lineage;
      if (keep === 0 && !isSpared) {
        this.#remove(`backups/${id}`);
        continue;
      }
      for (const sum of manifest?.objects() ?? []) needed.add(sum);
      if (manifest === null) isKnown = false;
      else if (!isSpared && manifest.objects().every((sum) => present.has(sum))) keep--;
    }
    syncDirectory(`${this.#path}/backups`);
    for (const name of ["incoming", "unfinished"]) this.#remove(name);
    // A copy of a damaged manifest may exist elsewhere, and it is unknown what it needs.
    if (!isKnown) return;
    for (const sum of this.#objects()) {
      if (!needed.has(sum)) Deno.removeSync(this.#objectPath(sum));
    }
  }

  /** Reads every object, including those that were set aside, because a read error may pass. */
  verify(): Verification {
    for (const sum of this.#objects(DAMAGED)) {
      const path = this.#objectPath(sum);
      if (!this.has(sum) && unpack(sum, readUnlessBad(path + DAMAGED)) !== null) {
        Deno.renameSync(path + DAMAGED, path);
      }
    }
    let objects = 0;
    for (const sum of this.#objects()) {
      objects++;
      this.load(sum);
    }
    return { backups: this.#ids().length, objects, damaged: this.damaged() };
  }

  /** The backups that are known to be damaged, without reading any object. */
  damaged(): number[] {
    const present = new ObjectSet();
    for (const sum of this.#objects()) present.add(sum);
    return this.#ids().filter((id) =>
      !Manifest.decode(this.manifest(id))?.objects().every((sum) => present.has(sum))
    );
  }

  #range(patches: readonly string[]): Uint8Array | null {
    const loaded = patches.map((sum) => this.load(sum));
    return loaded.every((each) => each !== null) ? assemble(RANGE_BYTES, loaded.flat()) : null;
  }

  #remove(name: string): void {
    if (exists(`${this.#path}/${name}`)) Deno.removeSync(`${this.#path}/${name}`);
  }

  #initialize(root: string): void {
    for (const name of ["objects", "backups"]) {
      Deno.mkdirSync(`${this.#path}/${name}`, { recursive: true });
    }
    for (const path of [this.#path, root]) syncDirectory(path);
    this.#lock.writeSync(encode(FORMAT));
    this.#lock.syncSync();
  }

  #isComplete(manifest: Uint8Array): boolean {
    return Manifest.decode(manifest)?.objects().every((sum) => this.has(sum)) ?? false;
  }

  #ids(): number[] {
    return names(`${this.#path}/backups`).filter((name) => /^[1-9]\d*$/.test(name)).map(Number)
      .sort((one, other) => one - other);
  }

  #prefixes(): string[] {
    return names(`${this.#path}/objects`).filter((name) => /^[0-9a-f]{2}$/.test(name));
  }

  *#objects(suffix = ""): Generator<string> {
    for (const prefix of this.#prefixes()) {
      for (const name of names(`${this.#path}/objects/${prefix}`)) {
        if (/^[0-9a-f]{64}/.test(name) && name.slice(64) === suffix) yield name.slice(0, 64);
      }
    }
  }

  #objectPath(sum: string): string {
    return `${this.#path}/objects/${sum.slice(0, 2)}/${sum}`;
  }

  #write(path: string, bytes: Uint8Array): void {
    const temporary = `${this.#path}/incoming`;
    using file = Deno.openSync(temporary, {
      write: true,
      create: true,
      truncate: true,
      mode: 0o600,
    });
    try {
      writeTo(file, 0, bytes);
      file.syncSync();
    } catch (error) {
      const { code, message } = error as Error & { code?: string };
      if (code !== "ENOSPC") throw error;
      this.#remove("incoming");
      throw new BackupError(
        `${message}. Add space to the repository, or run "bascule backup prune"`,
      );
    }
    Deno.renameSync(temporary, path);
  }
}

function names(directory: string): string[] {
  return [...Deno.readDirSync(directory)].map(({ name }) => name);
}

/** A bad sector damages one file, and must not prevent the use of the others. */
function readUnlessBad(path: string): Uint8Array {
  try {
    return Deno.readFileSync(path);
  } catch (error) {
    if ((error as { code?: string }).code === "EIO") return NOTHING;
    throw error;
  }
}

/** Keeps 60 bits of each name as a number, which needs far less memory than a string. */
class ObjectSet {
  readonly #sets = Array.from({ length: 256 }, () => new Set<number>());

  add(sum: string): void {
    this.#sets[parseInt(sum.slice(0, 2), 16)]!.add(parseInt(sum.slice(2, 15), 16));
  }

  has(sum: string): boolean {
    return this.#sets[parseInt(sum.slice(0, 2), 16)]!.has(parseInt(sum.slice(2, 15), 16));
  }
}
