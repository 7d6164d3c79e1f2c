/** Derives file names from resource ids. */

import { createHash } from "node:crypto";

/** This length leaves room for prefixes and suffixes within the 255 bytes of a file name. */
const MAX_LENGTH = 160;

/** Encodes an id for use in a file name. The result is unique and contains no `/` or `+`. */
export function fileNameOf(id: string): string {
  const name = encodeURIComponent(id).replaceAll("%3A", ":");
  if (name.length <= MAX_LENGTH) return name;
  return name.slice(0, MAX_LENGTH) + createHash("sha256").update(id).digest("hex").slice(0, 16);
}

/**
 * Reverses {@linkcode fileNameOf}. Returns undefined if the name was truncated or is not an encoded
 * id.
 */
export function idOf(name: string): string | undefined {
  try {
    const id = decodeURIComponent(name);
    return fileNameOf(id) === name ? id : undefined;
  } catch {
    return undefined;
  }
}
