/**
 * Named pipes (fifo(7)) whose writer works whether or not a reader is present.
 *
 * @module
 */
import { ERRNO } from "../errno.ts";
import { check, closeQuietly, cString, libc, negErrno } from "../libc.ts";

const O_RDWR = 2;
const O_NONBLOCK = 0o4000;
const O_CLOEXEC = 0o2000000;
const F_SETPIPE_SZ = 1031;
/**
 * The capacity of the pipe in bytes, which is the maximum that the kernel allows without
 * privileges.
 */
const PIPE_CAPACITY = 1024 * 1024;

const { mkfifo } = Deno.dlopen("libc.so.6", {
  mkfifo: { parameters: ["buffer", "u32"], result: "i32" },
}).symbols;

/** One end of a named pipe. */
export class Fifo {
  readonly fd: number;

  private constructor(path: string, flags: number) {
    this.fd = check(libc.open(cString(path), flags | O_CLOEXEC, 0), "open", path);
  }

  /**
   * Creates a named pipe and returns its writing end. That end is also open for reading, so writes
   * never raise SIGPIPE. The pipe is world-writable so that any account can reopen it as
   * /dev/stdout. Its directory must therefore restrict access. Throws an OsError.
   */
  static create(path: string): Fifo {
    check(mkfifo(cString(path), 0o600), "mkfifo", path);
    libc.chmod(cString(path), 0o622);
    const fifo = new Fifo(path, O_RDWR);
    libc.fcntl(fifo.fd, F_SETPIPE_SZ, PIPE_CAPACITY);
    return fifo;
  }

  /** Opens the reading end. Throws an OsError. */
  static open(path: string): Fifo {
    return new Fifo(path, O_NONBLOCK);
  }

  /**
   * Reads without blocking. Returns the number of bytes, or null if all writers have closed the
   * pipe.
   */
  read(into: Uint8Array<ArrayBuffer>): number | null {
    const count = negErrno(libc.read(this.fd, into, into.length));
    if (count === -ERRNO.EAGAIN || count === -ERRNO.EINTR) return 0;
    return count > 0 ? count : null;
  }

  close(): void {
    closeQuietly(this.fd);
  }
}
