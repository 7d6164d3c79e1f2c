/**
 * The file that permits the flushes of one mount point.
 *
 * A flush keeps the mount busy, and not even SIGKILL ends it. The flusher therefore locks the permit
 * during each flush, and a stop removes the permit under that lock before it unmounts. The stop needs
 * no answer from the flusher, and also awaits the last flush of a previous agent process.
 */
import { pause } from "../../os/process/timers.ts";
import { fileNameOf } from "../process/output/file_name.ts";

const POLL_MS = 2;
const SLOWEST_POLL_MS = 40;

/** The path of the permit for a mount point. */
export function permitOf(runtimeDir: string, mountPoint: string): string {
  return `${runtimeDir}/flush.${fileNameOf(mountPoint)}`;
}

/** An existing file is kept, because a flusher of the previous agent process may have locked it. */
export function grantPermit(permit: string): void {
  Deno.openSync(permit, { create: true, write: true, mode: 0o600 }).close();
}

/** Locks the permit for one flush. Returns null if it has been revoked. */
export function usePermit(permit: string): Disposable | null {
  const file = openIfPresent(permit);
  if (file?.tryLockSync(false) && file.statSync().nlink !== 0) return file;
  file?.close();
  return null;
}

/** Prevents further flushes and returns true, unless a flush is in progress. */
export function tryRevoke(permit: string): boolean {
  using file = openIfPresent(permit);
  if (file === null) return true;
  if (!file.tryLockSync(true)) return false;
  Deno.removeSync(permit);
  return true;
}

/** Revokes the permit after the flush in progress. Returns false if the signal is aborted first. */
export async function revoke(permit: string, signal: AbortSignal): Promise<boolean> {
  for (let poll = POLL_MS; !tryRevoke(permit); poll = Math.min(poll + POLL_MS, SLOWEST_POLL_MS)) {
    if (signal.aborted) return false;
    await pause(poll, signal);
  }
  return true;
}

function openIfPresent(permit: string): Deno.FsFile | null {
  try {
    return Deno.openSync(permit);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return null;
    throw error;
  }
}
