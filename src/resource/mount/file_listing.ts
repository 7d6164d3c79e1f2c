/** Lists the files in a mount point with `find`, which continues underneath a later mount. */
import { isBusyBox } from "../process/busybox.ts";
import { runCommand } from "../process/child.ts";
import type { LocalFile } from "./package_writes.ts";

/** The most files in each part of a listing. A package leaves far fewer. */
const MAX_FILES = 2000;

/** The first line shows that the search is in the directory. */
const ENTER = 'cd "$1" && echo . || exit; ';
const FIND = "nice find . -xdev -type f";
/** A copy may keep the modification time of its original, but BusyBox compares no other time. */
const SEARCH = {
  full: `${FIND} -cnewer "$2" -printf 'changed %s %T@ %C@ %p\\n'; ` +
    `${FIND} -printf 'size %s 0 0 %p\\n' | head -n ${MAX_FILES}`,
  busyBox: `exec ${FIND} -newer "$2"`,
} as const;

/** The files in a directory. */
export interface Listing {
  /** The files that have changed since the stamp. */
  readonly changed: LocalFile[];
  /** The number of further changed files. */
  unlisted: number;
  /** The sizes of all files by their relative paths, or of the first ones in a large tree. */
  readonly sizes: Map<string, number>;
}

/** What to list. `entered` is called as soon as the directory may be covered by a mount. */
export interface ListingOrder {
  readonly directory: string;
  readonly stamp: string;
  readonly entered: () => void;
}

/** Fills in the listing, which remains usable if the search fails halfway. */
export async function listFiles(
  { directory, stamp, entered }: ListingOrder,
  listing: Listing,
  signal: AbortSignal,
): Promise<void> {
  const onLine = (line: string) => {
    entered();
    const [, part, size, modified, changed, path] =
      /^(?:(changed|size) (\d+) (\S+) (\S+) )?\.\/(.*)/.exec(line) ?? [];
    if (path === undefined) return;
    if (part === "size") listing.sizes.set(path, Number(size));
    else if (listing.changed.length >= MAX_FILES) listing.unlisted++;
    else {
      // With BusyBox the numbers are NaN, so that no file is taken for that of a package.
      const times = { modified: Number(modified) * 1000, changed: Number(changed) * 1000 };
      listing.changed.push({ path, size: Number(size), ...times });
    }
  };
  const script = ENTER + SEARCH[await isBusyBox("find") ? "busyBox" : "full"];
  const command = ["sh", "-c", script, "sh", directory, stamp];
  await runCommand({ command, environment: {}, onLine, awaitsOutput: true }, signal);
}
