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
/** Bytes that a writer gets rid of while nobody reads: the most that the kernel gives to anybody. */
const ROOM = 1024 * 1024;

const { mkfifo } = Deno.dlopen("libc.so.6", {
  mkfifo: { parameters: ["buffer", "u32"], result: "i32" },
}).symbols;

/** One end of a named pipe. */
export class Fifo {
  /** Its descriptor. */
  readonly fd: number;

  private constructor(path: string, flags: number) {
    this.fd = check(libc.open(cString(path), flags | O_CLOEXEC, 0), "open", path);
  }

  /**
   * Makes one, and gives the end for its writer. That end could read, too, so a write never raises SIGPIPE.
   * Any account may open it again as /dev/stdout: its directory has to keep strangers out. Throws an OsError.
   */
  static create(path: string): Fifo {
    check(mkfifo(cString(path), 0o600), "mkfifo", path);
    libc.chmod(cString(path), 0o622);
    const fifo = new Fifo(path, O_RDWR);
    libc.fcntl(fifo.fd, F_SETPIPE_SZ, ROOM);
    return fifo;
  }

  /** The end for its reader. Throws an OsError. */
  static open(path: string): Fifo {
    return new Fifo(path, O_NONBLOCK);
  }

  /** Never waits. How many bytes there were; null: no writer is left. */
  read(into: Uint8Array<ArrayBuffer>): number | null {
    const count = negErrno(libc.read(this.fd, into, into.length));
    if (count === -ERRNO.EAGAIN || count === -ERRNO.EINTR) return 0;
    return count > 0 ? count : null;
  }

  /** Closes this end. */
  close(): void {
    closeQuietly(this.fd);
  }
}
