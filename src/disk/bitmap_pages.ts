/**
 * Carries the bitmaps from the thread that reads them to the one that opens the volume. They take
 * 33 MiB per TiB on disk, but the bits of nearly all pages are equal to those of the page before.
 * Nothing is interpreted or lost here, so the volume still verifies every checksum.
 */
import { Buffer } from "node:buffer";
import type { Region } from "../volume/disk/format.ts";
import { BITMAP_PAGE_HEADER, META_PAGE_BYTES } from "../volume/disk/layout.ts";

/** Consecutive pages, as plain data. */
export interface BitmapPages {
  /** The header of each page. */
  readonly headers: Uint8Array<ArrayBuffer>;
  /** The rest of each page. Equal neighbours share one array, also after a structured clone. */
  readonly bits: Uint8Array[];
}

/** Returns an empty list with room for this many pages. */
export function noPages(room: number): BitmapPages {
  const bytes = room * BITMAP_PAGE_HEADER;
  return { headers: new Uint8Array(new ArrayBuffer(bytes, { maxByteLength: bytes })), bits: [] };
}

/** Appends a copy of a page. */
export function addPage({ headers, bits }: BitmapPages, page: Uint8Array): void {
  headers.set(page.subarray(0, BITMAP_PAGE_HEADER), bits.length * BITMAP_PAGE_HEADER);
  const own = page.subarray(BITMAP_PAGE_HEADER);
  const previous = bits.at(-1);
  bits.push(previous && Buffer.compare(previous, own) === 0 ? previous : own.slice());
}

/**
 * Passes the region that consists of `head` and these pages to `decode`, and then frees the pages. A
 * quiet thread may not collect its garbage for hours.
 */
export function consumeRegion<Result>(
  head: Uint8Array,
  { headers, bits }: BitmapPages,
  decode: (region: Region) => Result,
): Result {
  const page = new Uint8Array(META_PAGE_BYTES);
  const subarray = (start: number, end: number) => {
    if (start < head.length || bits.length === 0) return head.subarray(start, end);
    const index = (start - head.length) / META_PAGE_BYTES;
    page.set(headers.subarray(index * BITMAP_PAGE_HEADER, (index + 1) * BITMAP_PAGE_HEADER));
    page.set(bits[index]!, BITMAP_PAGE_HEADER);
    return page;
  };
  const result = decode({ length: head.length + bits.length * META_PAGE_BYTES, subarray });
  headers.buffer.resize(0);
  bits.length = 0;
  return result;
}
