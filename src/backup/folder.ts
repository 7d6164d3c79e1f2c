/**
 * The backups of one volume. A manifest is written only after its objects, and deleted before them. An
 * interruption therefore harms no backup, and the next attempt reuses the objects that have arrived.
 *
 * A command that adds or deletes backups locks the whole folder. A reader locks only the manifests
 * that it reads, which protects those backups from deletion and obstructs nothing else.
 */
import { encode, NOTHING } from "../wire/link_messages.ts";
import { type BackupHead, Manifest } from "./manifest.ts";
import { Objects, ObjectSet } from "./objects.ts";
import { BackupError, BusyError, NoBackupError } from "./patch.ts";
import { DeniedError, FORMAT_FILE, type Storage } from "./storage/storage.ts";

const FORMATS = /^bascule backup (?:1|2\nkey ([0-9a-f]{16}))\n$/;

/** `list` takes no lock, `read` locks single backups, and the others lock the whole folder. */
export type Access = "list" | "read" | "repair" | "write";

/** A backup in a list. `head` is null if its manifest is damaged. */
export interface Listed {
  readonly id: number;
  readonly head: BackupHead | null;
  readonly pinned?: boolean;
}

/** The result of reading all objects. */
export interface Verification {
  readonly backups: number;
  readonly objects: number;
  /** The backups that cannot be restored completely. */
  readonly damaged: readonly number[];
}

/** How a folder is opened. */
export interface Opening {
  readonly volume: string;
  readonly access: Access;
  /** The fingerprint of the sender's key, which a new folder records. */
  readonly key?: string;
  readonly isAppendOnly: boolean;
}

/** An open repository. The caller validates the arguments. Only calls of `objects` may overlap. */
export class Folder implements AsyncDisposable {
  readonly objects: Objects;
  /** The fingerprint of the key, or null if the repository is not encrypted. */
  readonly key: string | null;
  readonly mayWrite: boolean;
  readonly #storage: Storage;
  readonly #held: AsyncDisposableStack;
  readonly #access: Access;

  private constructor(
    storage: Storage,
    held: AsyncDisposableStack,
    opening: Opening,
    key?: string,
  ) {
    const { access, isAppendOnly } = opening;
    const mayWrite = this.mayWrite = access === "write" || access === "repair";
    this.objects = new Objects(storage, { isEncrypted: key !== undefined, mayWrite, isAppendOnly });
    this.key = key ?? null;
    this.#storage = storage;
    this.#held = held;
    this.#access = access;
  }

  /** Takes over the storage. On a read-only medium, `repair` gives a read-only session. */
  static async open(storage: Storage, opening: Opening): Promise<Folder> {
    await using held = new AsyncDisposableStack();
    held.use(storage);
    let { access } = opening;
    const read = async () => new TextDecoder().decode(await storage.read(FORMAT_FILE) ?? NOTHING);
    if (await storage.read(FORMAT_FILE) === null) {
      if (access !== "write") {
        throw new NoBackupError(`there is no backup of volume ${opening.volume}`);
      }
      if (!await storage.create()) {
        throw new BackupError(`${storage.location} already contains other files`);
      }
    }
    try {
      if (access === "write" || access === "repair") {
        held.use(await lock(storage, FORMAT_FILE, true));
      }
    } catch (error) {
      if (access === "write" || !(error instanceof DeniedError)) throw error;
      access = "list";
    }
    // With backups present, the file is damaged, and the sender's key may not be theirs.
    if (
      access === "write" && await read() === "" && (await idsIn(storage, "backups")).length === 0
    ) {
      await storage.initialize(
        encode(`bascule backup ${opening.key ? `2\nkey ${opening.key}` : 1}\n`),
      );
    }
    const [format, key] = FORMATS.exec(await read()) ?? [];
    if (format === undefined) {
      throw new BackupError(`${storage.location} has an unsupported format`);
    }
    return new Folder(storage, held.move(), { ...opening, access }, key);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#held.disposeAsync();
  }

  /** All backups, the oldest first. */
  async list(): Promise<Listed[]> {
    const pins = await idsIn(this.#storage, "pins");
    return await Array.fromAsync(
      this.#manifests(await this.#ids()),
      ([id, manifest]) => ({ id, head: manifest?.head ?? null, pinned: pins.includes(id) }),
    );
  }

  /** The file of a backup. A reader keeps the backup from being deleted until it has finished. */
  async manifest(id: number): Promise<Uint8Array> {
    if (this.#access === "read") {
      // Credentials that cannot store a lock must still allow a restore.
      await lock(this.#storage, `backups/${id}`, false).then(
        (it) => this.#held.use(it),
        (error) => {
          if (error instanceof BusyError) throw error;
        },
      );
      this.objects.forgetListing();
    }
    const bytes = await this.#storage.read(`backups/${id}`);
    if (bytes === null) throw new BackupError(`there is no backup ${id}`);
    return bytes;
  }

  /** The manifest that an interrupted backup has left, or no bytes. */
  async unfinished(): Promise<Uint8Array> {
    return await this.#storage.read("unfinished") ?? NOTHING;
  }

  /** Records how far a backup has come. */
  checkpoint(manifest: Uint8Array): Promise<void> {
    return this.#storage.write("unfinished", manifest);
  }

  /** Adds a backup whose objects are all present, and returns its id. */
  async commit(bytes: Uint8Array): Promise<number> {
    this.objects.forgetListing();
    if (!isComplete(Manifest.decode(bytes), await this.objects.present())) {
      throw new BackupError("the new backup is incomplete");
    }
    await this.#storage.sync("objects");
    const id = ((await this.#ids()).at(-1) ?? 0) + 1;
    await this.#storage.write(`backups/${id}`, bytes);
    await this.#storage.sync("backups");
    await this.#storage.remove("unfinished");
    return id;
  }

  /** Protects a backup from deletion, or ends that protection. */
  async pin(id: number, isPinned: boolean): Promise<void> {
    await this.manifest(id);
    const path = `pins/${id}`;
    await (isPinned ? this.#storage.write(path, NOTHING) : this.#storage.remove(path));
    await this.#storage.sync("pins");
  }

  /** Deletes backups, and then unneeded objects. Returns the ids that are in use or pinned. */
  async delete(ids: readonly number[]): Promise<number[]> {
    const [storage, spared, needed] = [this.#storage, [] as number[], new ObjectSet()];
    for (const id of ids) {
      await using held = await storage.lock(`backups/${id}`, true);
      if (held === null || await storage.read(`pins/${id}`) !== null) spared.push(id);
      else await storage.remove(`backups/${id}`);
    }
    await storage.sync("backups");
    await storage.remove("unfinished");
    for (const id of await this.#ids()) {
      const manifest = Manifest.decode(await this.manifest(id));
      // A copy of a damaged manifest may exist elsewhere, and it is unknown what it needs.
      if (manifest === null) return spared;
      for (const sum of manifest.objects()) needed.add(sum);
    }
    await this.objects.keepOnly(needed);
    return spared;
  }

  /** Reads every object. */
  async verify(): Promise<Verification> {
    const objects = await this.objects.verify();
    return { backups: (await this.#ids()).length, objects, damaged: await this.damaged() };
  }

  /** The backups that are known to be damaged, without reading any object. */
  async damaged(): Promise<number[]> {
    // In this order, a backup that another command adds or deletes does not appear to be damaged.
    const ids = await this.#ids();
    this.objects.forgetListing();
    const [present, damaged] = [await this.objects.present(), [] as number[]];
    for await (const [id, manifest] of this.#manifests(ids)) {
      if (!isComplete(manifest, present)) damaged.push(id);
    }
    return damaged;
  }

  #ids(): Promise<number[]> {
    return idsIn(this.#storage, "backups");
  }

  /** Leaves out the backups that have been deleted in the meantime. */
  async *#manifests(ids: readonly number[]): AsyncGenerator<[number, Manifest | null]> {
    for (const id of ids) {
      const bytes = await this.#storage.read(`backups/${id}`);
      if (bytes !== null) yield [id, Manifest.decode(bytes)];
    }
  }
}

async function lock(storage: Storage, path: string, exclusive: boolean): Promise<AsyncDisposable> {
  const held = await storage.lock(path, exclusive);
  if (held === null) throw new BusyError("another command is using the backups. Try again later");
  return held;
}

async function idsIn(storage: Storage, folder: string): Promise<number[]> {
  return (await Array.fromAsync(storage.list(folder))).flat()
    .map((path) => path.slice(folder.length + 1)).filter((name) => /^[1-9]\d*$/.test(name))
    .map(Number).sort((one, other) => one - other);
}

function isComplete(manifest: Manifest | null, present: ObjectSet): boolean {
  return manifest?.objects().every((sum) => present.has(sum)) ?? false;
}
