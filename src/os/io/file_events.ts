/**
 * Notices that a written file was closed or that a name has changed, anywhere in a file system, with
 * fanotify(7). This needs Linux 5.1 and CAP_SYS_ADMIN.
 */
import { EPOLL, Epoll } from "./epoll.ts";
import { libc } from "../libc.ts";
import type { OpenFileSystem } from "../disk/open_file_system.ts";

/** FAN_CLOEXEC, FAN_NONBLOCK and FAN_REPORT_FID. Without the last, a queued event keeps the mount busy. */
const INIT_FLAGS = 0x203;
/** FAN_MARK_ADD and FAN_MARK_FILESYSTEM. The mark also covers bind mounts and containers. */
const MARK_FLAGS = 0x101;
/** FAN_CLOSE_WRITE, FAN_MOVE, FAN_CREATE, FAN_DELETE and FAN_ONDIR. */
const EVENTS = 0x400003c8n;
const FAN_CLOSE_WRITE = 8n;
/** The offsets in an event of its mask, and of the file's handle, which extends to its end. */
const OFFSET = { mask: 8, handle: 36 } as const;
const EPOLLONESHOT = 1 << 30;
/** These many reads empty a full queue, and bound the time that a flood of events can take. */
const MOST_READS = 32;

const calls = Deno.dlopen("libc.so.6", {
  fanotify_init: { parameters: ["u32", "u32"], result: "i32" },
  fanotify_mark: {
    parameters: ["i32", "u32", "u64", "i32", "pointer"],
    result: "i32",
    nonblocking: true,
  },
  poll: { parameters: ["buffer", "u64", "i32"], result: "i32", nonblocking: true },
  close: { parameters: ["i32"], result: "i32", nonblocking: true },
}).symbols;

const buffer = new Uint8Array(1 << 16);
const view = new DataView(buffer.buffer);
/** What to call at the next event of each descriptor. */
const listeners = new Map<number, () => void>();
let epoll: Epoll | undefined;

/** One thread waits for all file systems, until the process exits. */
async function dispatch(from: Epoll): Promise<never> {
  const polled = Int32Array.of(from.fd, EPOLL.IN);
  for (;;) {
    await calls.poll(polled, 1n, -1);
    for (let left = from.wait(0); left > 0; left--) listeners.get(from.descriptor(left - 1))?.();
  }
}

/** The events of one file system. An overflow of the queue is an event too. */
export class FileEvents {
  readonly #fd = calls.fanotify_init(INIT_FLAGS, 0);

  /**
   * Returns whether the kernel reports events for this file system. An unmount silently ends that, so
   * the call should be repeated at intervals.
   */
  async watch(root: OpenFileSystem): Promise<boolean> {
    return await calls.fanotify_mark(this.#fd, MARK_FLAGS, EVENTS, root.fd, null) === 0;
  }

  /** Forgets the events so far. */
  discard(): void {
    for (let reads = 0; reads < MOST_READS; reads++) {
      if (libc.read(this.#fd, buffer, buffer.length) <= 0) return;
    }
  }

  /**
   * Takes the events so far, and returns the handles of the closed files by a key for each file. Returns
   * null if there were other events, or very many.
   */
  takeClosedFiles(): Map<string, Uint8Array<ArrayBuffer>> | null {
    const length = libc.read(this.#fd, buffer, buffer.length);
    if (length > buffer.length / 2) return null;
    const files = new Map<string, Uint8Array<ArrayBuffer>>();
    for (let at = 0; at < length;) {
      if (view.getBigUint64(at + OFFSET.mask, true) !== FAN_CLOSE_WRITE) return null;
      const end = at + view.getUint32(at, true);
      const handle = buffer.slice(at + OFFSET.handle, end);
      files.set(handle.toHex(), handle);
      at = end;
    }
    return files;
  }

  /** Calls `listener` once, when there is an event that has not been discarded. */
  onNext(listener: () => void): void {
    if (this.#fd < 0) return;
    if (epoll === undefined) void dispatch(epoll = new Epoll());
    if (listeners.has(this.#fd)) epoll.change(this.#fd, EPOLL.IN | EPOLLONESHOT);
    else epoll.add(this.#fd, EPOLL.IN | EPOLLONESHOT);
    listeners.set(this.#fd, listener);
  }

  /** The kernel needs some milliseconds to remove the mark. */
  async [Symbol.asyncDispose](): Promise<void> {
    listeners.delete(this.#fd);
    await calls.close(this.#fd);
  }
}
