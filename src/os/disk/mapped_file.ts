/**
 * Maps a file into memory that several processes share.
 *
 * @module
 */
import { closeDisk, diskSize, openDisk } from "./files.ts";
import { type Mapping, mapShared } from "../memory.ts";

/**
 * Maps a file and leaves it open. Throws unless it has exactly this length, because an access
 * beyond its end would kill the process.
 */
export function mapFile(path: string, length: number): Mapping & { readonly fd: number } {
  const fd = openDisk(path);
  try {
    if (diskSize(fd, path) !== length) throw new Error(`${path} is not ${length} bytes long`);
    return { ...mapShared(fd, 0, length, path), fd };
  } catch (error) {
    closeDisk(fd);
    throw error;
  }
}
