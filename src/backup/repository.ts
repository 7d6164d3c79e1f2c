/** The client of a repository. */
import { ENTRIES_MAX } from "../wire/shape.ts";
import type { Access, Listed, Verification } from "./folder.ts";
import { Manifest, type Reference } from "./manifest.ts";
import { BackupError, type Extent, unpack } from "./patch.ts";
import { Session, type Transport } from "./session.ts";

/** The backups of one volume. `folder.ts` describes the operations. */
export class Repository extends Session {
  /** Takes over the transport. */
  static async open(transport: Transport, volume: string, access: Access): Promise<Repository> {
    const repository = new Repository(transport);
    try {
      await repository.call("OPEN", { volume, access });
      return repository;
    } catch (error) {
      await transport.close();
      throw error;
    }
  }

  /** All backups, the oldest first. */
  list(): Promise<Listed[]> {
    return this.call("LIST");
  }

  /** The backups that are known to be damaged. */
  damaged(): Promise<number[]> {
    return this.call("DAMAGED");
  }

  /** Rejects if the manifest is missing or damaged. */
  async manifest(id: number): Promise<Manifest> {
    const manifest = Manifest.decode(await this.call("MANIFEST", id));
    if (manifest === null) throw new BackupError(`the manifest of backup ${id} is damaged`);
    return manifest;
  }

  /** The last checkpoint of an interrupted backup. */
  async unfinished(): Promise<Manifest | null> {
    return Manifest.decode(await this.call("UNFINISHED"));
  }

  /** Those of the objects that the repository does not have. */
  async missing(sums: Iterable<string>): Promise<Set<string>> {
    const missing = new Set<string>();
    const batch: string[] = [];
    const ask = async () => {
      for (const sum of await this.call<string[]>("MISSING", batch.splice(0))) missing.add(sum);
    };
    for (const sum of sums) if (batch.push(sum) === ENTRIES_MAX) await ask();
    await ask();
    return missing;
  }

  /** Has the receiver read and check an object. */
  isIntact(sum: string): Promise<boolean> {
    return this.call("INTACT", sum);
  }

  /** The verified content of an object. */
  async get(sum: string): Promise<Extent[]> {
    const extents = unpack(sum, await this.call("GET", sum));
    if (extents !== null) return extents;
    throw new BackupError(
      `object ${sum} is damaged. "bascule backup verify" lists the affected backups`,
    );
  }

  /** The checksums of a range, or null if one of its patches is damaged. */
  sums(patches: readonly Reference[], length: number): Promise<Uint8Array | null> {
    return this.call("SUMS", { sums: patches.map(({ sum }) => sum), length });
  }

  /** Stores a compressed object. */
  put(sum: string, packed: Uint8Array): Promise<void> {
    return this.call("PUT", sum, packed);
  }

  /** Has the receiver combine all patches but the first `kept`. Null: one of them is damaged. */
  merge(patches: readonly Reference[], kept: number): Promise<Reference | null> {
    return this.call("MERGE", { sums: patches.map(({ sum }) => sum), kept });
  }

  /** Records how far a backup has come. */
  checkpoint(manifest: Manifest): Promise<void> {
    return this.call("CHECKPOINT", null, manifest.encode());
  }

  /** Resolves to the id of the new backup. */
  commit(manifest: Manifest): Promise<number> {
    return this.call("COMMIT", null, manifest.encode());
  }

  /** Keeps only the newest backups. With `lineage`, those of other lineages remain too. */
  prune(keep: number, lineage?: string): Promise<void> {
    return this.call("PRUNE", { keep, ...(lineage !== undefined && { lineage }) });
  }

  /** Reads all objects at the receiver. */
  verify(): Promise<Verification> {
    return this.call("VERIFY");
  }
}
