/** Creates the file or block device of a snapshot store. */
import { dirname } from "node:path";
import { MIN_STORE } from "../config/sections/snapshots.ts";
import type { VolumeConfig } from "../config/types.ts";
import { syncDirectory } from "../os/disk/durable_file.ts";
import { errnoText } from "../os/errno.ts";
import { lastErrno, libc } from "../os/libc.ts";
import { writeAllSync } from "../os/write_all.ts";
import { emptyStore, findHeader, TABLE_OFFSET } from "../snapshot/format.ts";
import { type Disk, DiskError, lockDisk, releaseDisk, setFileSize } from "./disk.ts";
import { contentOf, readAt } from "./disk_content.ts";
import { reformattedAs } from "./signatures.ts";
import { makeIfMissing } from "./volume_create.ts";

/**
 * Creates an empty store and returns its size. Without `force`, an existing store of the volume is
 * left unchanged, and the result is null.
 *
 * @throws {DiskError} if the path is in use or holds other data
 */
export function createStore(volume: VolumeConfig, path: string, force: boolean): number | null {
  if (!force && ownerOf(path) === volume.name) return null;
  const made: string[] = [];
  makeIfMissing(path, made);
  let disk: Disk | undefined;
  try {
    disk = lockDisk(path, { direct: false });
    const owner = ownerOf(path);
    const content = force ? null : owner ? `the snapshots of volume ${owner}` : contentOf(disk);
    if (content !== null) {
      throw new DiskError(
        `the store ${path} holds ${content}. Configure a different store, or run "bascule ` +
          `volume create ${volume.name} --store --force" to DESTROY its content`,
      );
    }
    const bytes = disk.block ? disk.size : allocate(disk, volume);
    if (bytes < MIN_STORE) throw new DiskError(`the store ${path} is smaller than 1 MiB`);
    using file = Deno.openSync(path, { write: true });
    const start = emptyStore(volume.name);
    writeAllSync(file, start);
    file.syncSync();
    if (made.length > 0) syncDirectory(dirname(path));
    return bytes;
  } catch (error) {
    if (made.length > 0) Deno.removeSync(path);
    throw error;
  } finally {
    if (disk !== undefined) releaseDisk(disk.fd);
  }
}

/** A sparse store could later take the space that a replica on the same file system needs. */
function allocate({ fd, path }: Disk, { name, size, snapshots }: VolumeConfig): number {
  const bytes = snapshots?.size ?? Math.min(2 ** 40, Math.ceil(size / 4 / MIN_STORE) * MIN_STORE);
  setFileSize(path, 0);
  if (libc.fallocate(fd, 0, 0, bytes) === 0) return bytes;
  const why = errnoText(lastErrno());
  setFileSize(path, 0);
  throw new DiskError(
    `cannot allocate ${bytes} bytes for the store ${path}: ${why}. Use a different file system ` +
      `or a device, or set a smaller size under [volumes.${name}.snapshots]`,
  );
}

/** The volume whose store is at this path. */
export function ownerOf(path: string): string | undefined {
  try {
    const start = readAt(path, 0, TABLE_OFFSET);
    return reformattedAs(start) === null ? findHeader(start)?.header.volume : undefined;
  } catch {
    // Opening the store reports the problem.
    return undefined;
  }
}
