/**
 * A mounted file system, through a descriptor of its root directory. Every call runs on another
 * thread, because it waits for as long as the disk does. Such a call does not report its errno.
 */
import { statfs } from "node:fs/promises";
import { cString } from "../libc.ts";

/** O_RDONLY, O_NONBLOCK and O_CLOEXEC. */
const OPEN_FLAGS = 0o2004000;
/** O_PATH and O_CLOEXEC. Such a descriptor neither breaks a lease nor causes an event. */
const PATH_FLAGS = 0o12000000;

const background = Deno.dlopen("libc.so.6", {
  open: { parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
  open_by_handle_at: { parameters: ["i32", "buffer", "i32"], result: "i32", nonblocking: true },
  syncfs: { parameters: ["i32"], result: "i32", nonblocking: true },
  close: { parameters: ["i32"], result: "i32", nonblocking: true },
}).symbols;

/** The mount is busy until this is disposed of. */
export class OpenFileSystem {
  readonly fd: number;

  private constructor(fd: number) {
    this.fd = fd;
  }

  /** Rejects if the path cannot be opened. */
  static async open(path: string): Promise<OpenFileSystem> {
    const fd = await background.open(cString(path), OPEN_FLAGS);
    if (fd < 0) throw new Error(`${path} cannot be opened`);
    return new OpenFileSystem(fd);
  }

  /** The device number that the files report, which is a virtual one for btrfs. */
  async deviceNumber(): Promise<number> {
    return (await Deno.stat(`/proc/self/fd/${this.fd}`)).dev;
  }

  async freeBytes(): Promise<number> {
    const { bfree, bsize } = await statfs(`/proc/self/fd/${this.fd}`);
    return bfree * bsize;
  }

  /** The size of the file with this `struct file_handle`, or null if it cannot be opened. */
  async sizeOf(handle: Uint8Array<ArrayBuffer>): Promise<number | null> {
    const fd = await background.open_by_handle_at(this.fd, handle, PATH_FLAGS);
    if (fd < 0) return null;
    try {
      return (await Deno.stat(`/proc/self/fd/${fd}`)).size;
    } finally {
      await background.close(fd);
    }
  }

  /** Calls syncfs(2), and returns whether it has succeeded. No signal interrupts it. */
  async sync(): Promise<boolean> {
    return await background.syncfs(this.fd) === 0;
  }

  /** After a lazy unmount, the last close writes the file system back. */
  async [Symbol.asyncDispose](): Promise<void> {
    await background.close(this.fd);
  }
}
