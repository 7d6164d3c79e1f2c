/** Tests the fcntl(2) locks of other processes, without taking a lock or blocking the caller. */
import { cString } from "../libc.ts";

/** O_RDONLY | O_NONBLOCK | O_CLOEXEC */
const OPEN_FLAGS = 0o2004000;
const F_GETLK = 5;
const F_WRLCK = 1;
/** The size of `struct flock`, in 16-bit words. The first one is the type of the lock. */
const FLOCK_WORDS = 16;

const { symbols: background } = Deno.dlopen("libc.so.6", {
  open: { parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
  fcntl: { parameters: ["i32", "i32", "buffer"], result: "i32", nonblocking: true },
  close: { parameters: ["i32"], result: "i32", nonblocking: true },
});

/** Whether another process has a write lock on a file. False if the file cannot be opened. */
export async function isWriteLocked(path: string): Promise<boolean> {
  const fd = await background.open(cString(path), OPEN_FLAGS);
  if (fd < 0) return false;
  // Zeros describe a read lock on the whole file, with which only a write lock conflicts.
  const lock = new Int16Array(FLOCK_WORDS);
  const result = await background.fcntl(fd, F_GETLK, lock);
  await background.close(fd);
  return result === 0 && lock[0] === F_WRLCK;
}
