/** Derives file names from resource ids. */

import { createHash } from "node:crypto";

/** Leaves room for what is put around it within the 255 bytes of a name. */
const LONGEST = 160;

/** An id as part of a file's name: no other id has the same, and there is no `/` or `+` in it. */
export function fileNameOf(id: string): string {
  const name = encodeURIComponent(id).replaceAll("%3A", ":");
  if (name.length <= LONGEST) return name;
  return name.slice(0, LONGEST) + createHash("sha256").update(id).digest("hex").slice(0, 16);
}

/** The id that {@linkcode fileNameOf} has made a name of; undefined: it was cut short, or is no such name. */
export function idOf(name: string): string | undefined {
  try {
    const id = decodeURIComponent(name);
    return fileNameOf(id) === name ? id : undefined;
  } catch {
    return undefined;
  }
}
