/**
 * The backups of one volume in a directory. Every file is written under a temporary name, synced and
 * renamed, and a manifest is written only after its objects. An interruption therefore harms no
 * backup, and the next attempt reuses the objects that have arrived.
 */
import { syncDirectory } from "../os/disk/files.ts";
import { encode } from "../wire/link_messages.ts";
import { BackupError, type BackupHead, Manifest, unpack } from "./manifest.ts";

const FORMAT = "bascule backup 1\n";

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

  /** The root is never created, because it may be on a file system that is not mounted. */
  constructor(root: string, volume: string, access: Access) {
    const path = this.#path = `${root}/${volume}`;
    if (!exists(root)) throw new BackupError(`the directory ${root} does not exist`);
    if (!exists(`${path}/format`)) {
      if (access !== "write") throw new BackupError(`there is no backup of volume ${volume}`);
      Deno.mkdirSync(path, { recursive: true, mode: 0o700 });
      if (names(path).length > 0) throw new BackupError(`${path} already contains other files`);
    }
    const write = access === "write" || access === "repair";
    this.#lock = Deno.openSync(`${path}/format`, { read: true, write, create: write });
    try {
      if (access !== "list" && !this.#lock.tryLockSync(write)) {
        throw new BackupError("another command is using the backups. Try again later");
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
    return Deno.readFileSync(path);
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
  async put(sum: string, packed: Uint8Array): Promise<void> {
    if (await unpack(sum, packed) === null) throw new BackupError(`object ${sum} arrived damaged`);
    Deno.mkdirSync(`${this.#path}/objects/${sum.slice(0, 2)}`, { recursive: true });
    this.#write(this.#objectPath(sum), packed);
  }

  /** Adds a backup whose objects are all present, and returns its id. */
  commit(bytes: Uint8Array): number {
    if (!this.#isComplete(bytes)) throw new BackupError("the new backup is incomplete");
    const objects = `${this.#path}/objects`;
    for (const name of [...names(objects), "."]) syncDirectory(`${objects}/${name}`);
    const id = (this.#ids().at(-1) ?? 0) + 1;
    this.#write(`${this.#path}/backups/${id}`, bytes);
    syncDirectory(`${this.#path}/backups`);
    return id;
  }

  /** Deletes all but the newest backups, and then the objects that are no longer needed. */
  prune(keep: number): void {
    for (const id of this.#ids().slice(0, -keep)) Deno.removeSync(`${this.#path}/backups/${id}`);
    syncDirectory(`${this.#path}/backups`);
    // A collision of these 52 bits merely keeps an object, and numbers need far less memory.
    const key = (sum: string) => parseInt(sum.slice(0, 13), 16);
    const needed = new Set<number>();
    for (const id of this.#ids()) {
      const manifest = Manifest.decode(this.manifest(id));
      // A copy of the damaged manifest may exist elsewhere, and it is unknown what it needs.
      if (manifest === null) return;
      for (const sum of manifest.objects()) needed.add(key(sum));
    }
    for (const sum of this.#objects()) {
      if (!needed.has(key(sum))) Deno.removeSync(this.#objectPath(sum));
    }
  }

  /** Reads every object. A damaged one is renamed, so that the next backup can replace it. */
  async verify(): Promise<Verification> {
    let objects = 0;
    for (const sum of this.#objects()) {
      const path = this.#objectPath(sum);
      objects++;
      if (await unpack(sum, this.get(sum)) === null) Deno.renameSync(path, `${path}.damaged`);
    }
    const ids = this.#ids();
    const damaged = ids.filter((id) => !this.#isComplete(this.manifest(id)));
    return { backups: ids.length, objects, damaged };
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

  *#objects(): Generator<string> {
    for (const prefix of names(`${this.#path}/objects`)) {
      yield* names(`${this.#path}/objects/${prefix}`).filter((name) => /^[0-9a-f]{64}$/.test(name));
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
    for (let at = 0; at < bytes.length;) at += file.writeSync(bytes.subarray(at));
    file.syncSync();
    Deno.renameSync(temporary, path);
  }
}

function names(directory: string): string[] {
  return [...Deno.readDirSync(directory)].map(({ name }) => name);
}

function exists(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
