/**
 * Backups of volumes. They run in a process of their own, which reads a snapshot as an NBD client.
 *
 * - `manifest.ts` and `folder.ts` define the stored format.
 * - `repository.ts` sends requests through `stream.ts` to `receiver.ts`.
 * - This file copies an image into a repository and back.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { BackupError, type Manifest, OBJECT_BYTES, sumOf } from "./manifest.ts";
import type { Repository } from "./repository.ts";

/** The ranges that are in progress at once, which hides the latency of the network. */
const PARALLEL = 4;
const ZEROES = new Uint8Array(OBJECT_BYTES);

/** A volume, a snapshot or a file. Calls may overlap. */
export interface Image {
  /** Reads exactly this range. */
  read(offset: number, length: number): Promise<Uint8Array>;
  /** Writes all of the data. */
  write(offset: number, data: Uint8Array): Promise<void>;
}

/** An earlier backup, and for each range 1 if it may have changed since then. */
export interface Base {
  readonly manifest: Manifest;
  readonly changed: Uint8Array;
}

/** Receives the bytes of the image that have been processed. */
export type Progress = (doneBytes: number) => void;

/** Fills in a new manifest from the image, stores the missing objects, and commits the backup. */
export async function backUp(
  repository: Repository,
  image: Pick<Image, "read">,
  manifest: Manifest,
  base: Base | null,
  progress: Progress,
): Promise<{ readonly id: number; readonly readBytes: number; readonly sentBytes: number }> {
  const lost = await repository.missing(base?.manifest.objects() ?? []);
  let [readBytes, sentBytes] = [0, 0];
  await forEachRange(manifest, progress, async (index, length) => {
    if (base?.changed[index] === 0 && base.manifest.bytesOf(index) === length) {
      const known = base.manifest.get(index);
      if (known === null) return;
      if (!lost.has(known)) return manifest.set(index, known);
    }
    const data = await image.read(index * OBJECT_BYTES, length);
    readBytes += length;
    const sum = objectOf(data);
    if (sum === null) return;
    manifest.set(index, sum);
    if ((await repository.missing([sum])).size === 0) return;
    const packed = await promisify(gzip)(data, { level: 3, chunkSize: OBJECT_BYTES / 4 });
    await repository.put(sum, packed);
    sentBytes += packed.length;
  });
  return { id: await repository.commit(manifest), readBytes, sentBytes };
}

/** Returns the manifest of a backup whose objects are all present. */
export async function restorable(repository: Repository, id: number): Promise<Manifest> {
  const manifest = await repository.manifest(id);
  if ((await repository.missing(manifest.objects())).size === 0) return manifest;
  throw new BackupError(`backup ${id} cannot be restored, because some of its objects are missing`);
}

/** Writes the ranges in which the image differs from the backup, so a repetition resumes. */
export function restore(
  repository: Repository,
  manifest: Manifest,
  image: Image,
  progress: Progress,
): Promise<void> {
  return forEachRange(manifest, progress, async (index, length) => {
    const [offset, sum] = [index * OBJECT_BYTES, manifest.get(index)];
    if (objectOf(await image.read(offset, length)) === sum) return;
    await image.write(
      offset,
      sum === null ? ZEROES.subarray(0, length) : await repository.get(sum),
    );
  });
}

function objectOf(data: Uint8Array): string | null {
  return Buffer.compare(data, ZEROES.subarray(0, data.length)) === 0 ? null : sumOf(data);
}

/** After a failure, the ranges in progress finish before the promise is rejected. */
async function forEachRange(
  manifest: Manifest,
  progress: Progress,
  work: (index: number, length: number) => Promise<void>,
): Promise<void> {
  const errors: unknown[] = [];
  let [next, doneBytes] = [0, 0];
  await Promise.all(Array.from({ length: PARALLEL }, async () => {
    while (next < manifest.length && errors.length === 0) {
      const length = manifest.bytesOf(next);
      await work(next++, length).catch((error) => errors.push(error));
      progress(doneBytes += length);
    }
  }));
  if (errors.length > 0) throw errors[0];
}
