/** Opens a disk on other threads, so that a hung device or file system cannot block the caller. */
import type { Cause } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import { cString } from "../libc.ts";
import { lockAfterExit } from "../process/blocked_exit.ts";
import { sleep } from "../process/timers.ts";
import { openFlags } from "./files.ts";

const LOCK_EXCLUSIVE_NOW = 6;
const SEEK_END = 2;
const RETRY_INTERVAL = 50;

const { symbols: background } = Deno.dlopen("libc.so.6", {
  open: { parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
  flock: { parameters: ["i32", "i32"], result: "i32", nonblocking: true },
  lseek: { parameters: ["i32", "i64", "i32"], result: "i64", nonblocking: true },
  close: { parameters: ["i32"], result: "i32", nonblocking: true },
});

/** A locked descriptor and the size of its disk, or the reason why there is none. */
export type OpenedDisk = { readonly fd: number; readonly bytes: number } | {
  readonly problem: string;
  readonly cause: Cause;
};

/** Opens and locks a disk, for direct I/O if possible. A disk that is in use is tried repeatedly. */
export async function openInBackground(path: string, retries: number): Promise<OpenedDisk> {
  const open = (direct: boolean) =>
    background.open(cString(path), openFlags({ direct, exclusive: true }));
  for (let left = retries;; left--) {
    let fd = await open(true);
    if (fd < 0) fd = await open(false);
    if (fd >= 0 && await background.flock(fd, LOCK_EXCLUSIVE_NOW) === 0) {
      return { fd, bytes: Math.max(0, Number(await background.lseek(fd, 0n, SEEK_END))) };
    }
    if (fd >= 0) await closeInBackground(fd);
    try {
      // The errno of another thread is not available, but the runtime reports its own.
      if (fd < 0) (await Deno.open(path, { read: true, write: true })).close();
    } catch (error) {
      const isMissing = error instanceof Deno.errors.NotFound;
      return isMissing
        ? { problem: `${path} does not exist`, cause: "disk-missing" }
        : { problem: errorMessage(error), cause: "unknown" };
    }
    if (left === 0) return await whyBusy(path);
    await sleep(RETRY_INTERVAL);
  }
}

async function whyBusy(path: string): Promise<OpenedDisk> {
  const left = await Deno.stat(path).then((file) => lockAfterExit(path, file), () => null);
  if (left !== null) return { problem: left, cause: "locked-after-exit" };
  return { problem: `${path} is in use by another process, or is mounted`, cause: "disk-locked" };
}

/** Closes a descriptor that {@linkcode openInBackground} returned. */
export async function closeInBackground(fd: number): Promise<void> {
  await background.close(fd);
}
