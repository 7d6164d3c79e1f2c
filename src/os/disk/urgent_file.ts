/**
 * A file whose writes wait for nothing but its disk. The runtime performs all asynchronous file
 * operations and name lookups in one pool of 32 threads, which a hung mount can fill. These writes
 * use threads of the C library instead (aio(7)).
 */
import fs from "node:fs";
import { promisify } from "node:util";
import { aio, AIOCB, SIGEV } from "../aio.ts";
import { ERRNO } from "../errno.ts";
import { negErrno, OsError } from "../libc.ts";
import { pause, waitAtMost } from "../process/timers.ts";

/** Announces the end of a request. It is ignored by default, so a late one harms no new program. */
const SIGNAL = { name: "SIGURG", number: 23 } as const;
/** Milliseconds between two polls of a request, which also keep the event loop running. */
const POLL_MS = 20;
/** The pool counts as full if it has not run an empty job after this many milliseconds. */
const POOL_PATIENCE_MS = 200;
const SYNC = { data: 0o10000, all: 0o4010000 } as const;

const { getpid: emptyJob } = Deno.dlopen("libc.so.6", {
  getpid: { parameters: [], result: "i32", nonblocking: true },
}).symbols;

type Block = Uint8Array<ArrayBuffer>;
type Flags = "r" | "r+" | "w";

const polls = new Set<() => void>();
const pollAll = () => polls.forEach((poll) => poll());
let openFiles = 0;
let poolTest: Promise<unknown> | undefined;

/** An open file or directory. Its operations must not overlap with each other or with `close`. */
export class UrgentFile implements Disposable {
  #fd: number;

  private constructor(fd: number) {
    this.#fd = fd;
    openFiles++;
  }

  static openSync(path: string, flags: Flags): UrgentFile {
    return new UrgentFile(fs.openSync(path, flags, 0o600));
  }

  static async open(path: string, flags: Flags): Promise<UrgentFile> {
    if (await isPoolFull()) return UrgentFile.openSync(path, flags);
    return new UrgentFile(await promisify(fs.open)(path, flags, 0o600));
  }

  /** Writes all of `bytes` at `offset`, without flushing them. */
  async write(offset: number, bytes: Uint8Array): Promise<void> {
    for (let done = 0; done < bytes.length;) {
      const block = request(this.#fd, offset + done, bytes.subarray(done));
      done += await perform("write", aio.aio_write, block);
    }
  }

  /** Like fdatasync(2) for `data`, and like fsync(2) for `all`. */
  async sync(what: keyof typeof SYNC): Promise<void> {
    await perform("fsync", (block) => aio.aio_fsync(SYNC[what], block), request(this.#fd));
  }

  async truncate(length: number): Promise<void> {
    if (await isPoolFull()) fs.ftruncateSync(this.#fd, length);
    else await promisify(fs.ftruncate)(this.#fd, length);
  }

  /** Does nothing if the file is already closed. */
  close(): void {
    const fd = this.#fd;
    if (fd < 0) return;
    this.#fd = -1;
    if (--openFiles === 0) Deno.removeSignalListener(SIGNAL.name, pollAll);
    fs.closeSync(fd);
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** Replaces a file atomically and durably, and returns it open for further writes. */
export async function replaceUrgentFile(
  dir: string,
  name: string,
  bytes: Uint8Array,
): Promise<UrgentFile> {
  const path = `${dir}/${name}`;
  const file = await UrgentFile.open(`${path}.new`, "w");
  try {
    await file.write(0, bytes);
    await file.sync("all");
    if (await isPoolFull()) Deno.renameSync(`${path}.new`, path);
    else await Deno.rename(`${path}.new`, path);
    using directory = await UrgentFile.open(dir, "r");
    await directory.sync("all");
  } catch (error) {
    file.close();
    throw error;
  }
  return file;
}

/**
 * The C library cannot open, truncate or rename in the background. These rare operations use the
 * pool while it responds, and otherwise this thread.
 */
async function isPoolFull(): Promise<boolean> {
  poolTest ??= waitAtMost(POOL_PATIENCE_MS, emptyJob().finally(() => poolTest = undefined));
  return await poolTest === undefined;
}

/** Returns a `struct aiocb`, followed by the data. */
function request(fd: number, position = 0, bytes: Uint8Array = new Uint8Array()): Block {
  const block = new Uint8Array(new ArrayBuffer(AIOCB.bytes + bytes.length));
  block.set(bytes, AIOCB.bytes);
  const address = Deno.UnsafePointer.value(Deno.UnsafePointer.of(block));
  const view = new DataView(block.buffer);
  view.setInt32(AIOCB.fd, fd, true);
  view.setBigUint64(AIOCB.buffer, address + BigInt(AIOCB.bytes), true);
  view.setUint32(AIOCB.length, bytes.length, true);
  view.setBigUint64(AIOCB.position, BigInt(position), true);
  view.setInt32(AIOCB.notify, SIGEV.signal, true);
  view.setInt32(AIOCB.signal, SIGNAL.number, true);
  return block;
}

async function perform(
  name: string,
  call: (block: Block) => number,
  block: Block,
): Promise<number> {
  // Adding the same listener again has no effect.
  Deno.addSignalListener(SIGNAL.name, pollAll);
  for (let begun; (begun = negErrno(call(block))) < 0; await pause(POLL_MS)) {
    // EAGAIN means that no thread can be started at the moment.
    if (begun !== -ERRNO.EAGAIN) throw new OsError(name, begun);
  }
  const ended = Promise.withResolvers<number>();
  const poll = () => {
    const errno = aio.aio_error(block);
    if (errno !== ERRNO.EINPROGRESS) ended.resolve(errno);
  };
  polls.add(poll);
  const timer = setInterval(poll, POLL_MS);
  const errno = await ended.promise;
  clearInterval(timer);
  polls.delete(poll);
  if (errno !== 0) throw new OsError(name, errno);
  return aio.aio_return(block);
}
