/** Reads the metadata of a replica from a disk that may have unreadable sectors. */
import { type Geometry, META_PAGE_BYTES } from "../volume/disk/layout.ts";
import { newestSuperblock } from "../volume/disk/superblock.ts";
import { addPage, type BitmapPages, noPages } from "./bitmap_pages.ts";
import { readAt } from "./disk_content.ts";

/** A disk with more unreadable pages counts as failed. Each attempt may take seconds. */
const MOST_UNREADABLE = 8;
/**
 * The content of an unreadable page. Its sectors all differ, because a page of zeroes could pass for
 * a torn transaction of the activity log, which is ignored.
 */
const DAMAGED = Uint8Array.from({ length: META_PAGE_BYTES }, (_, at) => 1 + (at >> 9));

/** The size of each read of the bitmaps. */
const PIECE_BYTES = 1 << 20;

/** A whole metadata region, as plain data. */
export interface StoredMetadata {
  /** The region up to the bitmaps. */
  readonly metadata: Uint8Array;
  readonly bitmaps: BitmapPages;
  /** The number of pages that could not be read. */
  readonly unreadablePages: number;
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
  return new PageReader(path, read).beginning(start, length);
}

/** Like {@linkcode readMetadataAt}, but reads a whole region. */
export function readRegionAt(
  path: string,
  start: number,
  { bitmapOffset, bytes }: Geometry,
  read = readAt,
): StoredMetadata {
  const reader = new PageReader(path, read);
  const metadata = reader.beginning(start, bitmapOffset);
  const bitmaps = noPages((bytes - bitmapOffset) / META_PAGE_BYTES);
  const buffer = new Uint8Array(Math.min(PIECE_BYTES, bytes - bitmapOffset));
  for (let offset = metadata.length; offset < bytes; offset += buffer.length) {
    const wanted = Math.min(buffer.length, bytes - offset);
    const piece = reader.read(start + offset, buffer.subarray(0, wanted));
    for (let at = 0; at + META_PAGE_BYTES <= piece.length; at += META_PAGE_BYTES) {
      addPage(bitmaps, piece.subarray(at, at + META_PAGE_BYTES));
    }
    if (piece.length < wanted) break;
  }
  return { metadata, bitmaps, unreadablePages: reader.unreadable };
}

/** Reads around the unreadable pages of one region. */
class PageReader {
  unreadable = 0;
  readonly #path: string;
  readonly #read: typeof readAt;
  #error: Error | undefined;

  constructor(path: string, read: typeof readAt) {
    this.#path = path;
    this.#read = read;
  }

  beginning(start: number, length: number): Uint8Array<ArrayBuffer> {
    const bytes = this.read(start, new Uint8Array(length));
    if (this.#error && newestSuperblock(bytes).error !== undefined) throw this.#error;
    return bytes;
  }

  /** The result is shorter than `into` only at the end of the disk. */
  read(start: number, into: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
    try {
      return this.#read(this.#path, start, into.length, into);
    } catch (error) {
      this.#error = error as Error;
    }
    let end = 0;
    while (end < into.length) {
      const wanted = Math.min(META_PAGE_BYTES, into.length - end);
      let page = DAMAGED.subarray(0, wanted);
      try {
        page = this.#read(this.#path, start + end, wanted);
      } catch {
        if (++this.unreadable > MOST_UNREADABLE) throw this.#error;
      }
      into.set(page, end);
      end += page.length;
      if (page.length < wanted) break;
    }
    return into.subarray(0, end);
  }
}
