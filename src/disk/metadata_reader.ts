/** Reads the metadata of a replica from a disk that may have unreadable sectors. */
import { META_PAGE_BYTES } from "../volume/disk/layout.ts";
import { newestSuperblock } from "../volume/disk/superblock.ts";
import { readAt } from "./disk_content.ts";

/** A disk with more unreadable pages counts as failed. Each attempt may take seconds. */
const MOST_UNREADABLE = 8;
/**
 * The content of an unreadable page. Its sectors all differ, because a page of zeroes could pass for
 * a torn transaction of the activity log, which is ignored.
 */
const DAMAGED = Uint8Array.from({ length: META_PAGE_BYTES }, (_, at) => 1 + (at >> 9));

/** Counts the pages that {@linkcode readMetadataAt} could not read. */
export function unreadablePages(region: Uint8Array): number {
  let pages = 0;
  for (let at = 0; at < region.length; at += META_PAGE_BYTES) {
    if (DAMAGED.every((byte, i) => region[at + i] === byte)) pages++;
  }
  return pages;
}

/**
 * Reads the beginning of the metadata region at `start`, including both superblocks. An unreadable page
 * appears as a page with a wrong checksum, which every part of the format survives. The error is thrown
 * if no superblock remains, so that a failed disk is never taken for a new one.
 */
export function readMetadataAt(
  path: string,
  start: number,
  length: number,
  read = readAt,
): Uint8Array<ArrayBuffer> {
  try {
    return read(path, start, length);
  } catch (error) {
    const bytes = new Uint8Array(length);
    let [end, unreadable] = [0, 0];
    while (end < length) {
      const wanted = Math.min(META_PAGE_BYTES, length - end);
      let page = DAMAGED.subarray(0, wanted);
      try {
        page = read(path, start + end, wanted);
      } catch {
        if (++unreadable > MOST_UNREADABLE) throw error;
      }
      bytes.set(page, end);
      end += page.length;
      if (page.length < wanted) break;
    }
    if (newestSuperblock(bytes).error !== undefined) throw error;
    return bytes.subarray(0, end);
  }
}
