/** Reads the manifests of a repository, which are large and may be far away, as rarely as possible. */
import { type BackupHead, Manifest } from "./manifest.ts";
import { ObjectSet } from "./objects.ts";
import type { Storage } from "./storage/storage.ts";

/** A cache of the backup manifests. It stays valid until a backup is deleted. */
export class Catalog {
  /** The objects of all manifests that have been read. */
  readonly needed = new ObjectSet();
  readonly #heads = new Map<number, BackupHead>();
  readonly #storage: Storage;

  constructor(storage: Storage) {
    this.#storage = storage;
  }

  /** The head of each backup, or null if its manifest is damaged. Deleted backups are left out. */
  async heads(ids: readonly number[]): Promise<Map<number, BackupHead | null>> {
    const heads = new Map<number, BackupHead | null>();
    for (const id of ids) {
      const head = this.#heads.get(id) ?? await this.#learn(id);
      if (head !== undefined) heads.set(id, head);
    }
    return heads;
  }

  /** The backups that are incomplete, have a damaged manifest, or need a missing object. */
  async damaged(ids: readonly number[], present: ObjectSet): Promise<number[]> {
    const [heads, damaged] = [await this.heads(ids), [] as number[]];
    const hasAll = present.isSupersetOf(this.needed);
    for (const [id, head] of heads) {
      if (head?.lost) damaged.push(id);
      if (head !== null && (hasAll || head.lost)) continue;
      const manifest = await this.#read(id);
      if (manifest !== undefined && !isComplete(manifest, present)) damaged.push(id);
    }
    return damaged;
  }

  async #learn(id: number): Promise<BackupHead | null | undefined> {
    const manifest = await this.#read(id);
    if (!manifest) return manifest;
    for (const sum of manifest.objects()) this.needed.add(sum);
    this.#heads.set(id, manifest.head);
    return manifest.head;
  }

  /** Resolves to undefined if the manifest does not exist, and to null if it is damaged. */
  async #read(id: number): Promise<Manifest | null | undefined> {
    const bytes = await this.#storage.read(`backups/${id}`);
    return bytes === null ? undefined : Manifest.decode(bytes);
  }
}

/** Whether the manifest is intact, and all of its objects are present. */
export function isComplete(manifest: Manifest | null, present: ObjectSet): boolean {
  return manifest?.objects().every((sum) => present.has(sum)) ?? false;
}
