/** Removes the access of everybody but the owner from a file or directory. */

const OF_OTHER_USERS = 0o077;
const STICKY = 0o1000;

/**
 * Returns the mode without the access of other users, or null if nothing must change. The mode of a
 * device node belongs to udev, and a sticky directory, such as /tmp, is meant to be shared.
 *
 * @param kept the permissions of the group that remain
 */
export function privateMode({ isFile, isDirectory, mode }: Deno.FileInfo, kept = 0): number | null {
  const isOwn = isFile || isDirectory && (mode! & STICKY) === 0;
  const removed = mode! & OF_OTHER_USERS & ~kept;
  return isOwn && removed !== 0 ? mode! & 0o7777 & ~removed : null;
}

/** For a command, whose work must not fail on a file system without modes. */
export function tryMakePrivate(path: string): void {
  try {
    const mode = privateMode(Deno.statSync(path));
    if (mode !== null) Deno.chmodSync(path, mode);
  } catch {
    // The file keeps the mode that its owner has given it.
  }
}
