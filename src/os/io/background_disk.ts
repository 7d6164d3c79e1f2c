/**
 * Performs the I/O of one file on a thread of the C library, because the epoll engine would wait for
 * the disk. The library announces the end of a request by calling a function with one argument, on a
 * thread that cannot run JavaScript. That function is close(2), and the engine sees a pipe hang up.
 */
import { aio, AIOCB, SIGEV } from "../aio.ts";
import { monotonicMs } from "../clock.ts";
import { ERRNO } from "../errno.ts";
import { closeQuietly, libc, negErrno } from "../libc.ts";
import { Slab } from "../memory.ts";
import type { Engine, OnDone } from "./engine.ts";

const O_DSYNC = 0o10000;
const O_CLOEXEC = 0o2000000;
/** An engine that is ending waits this many milliseconds for the requests. */
const SHUTDOWN_TIMEOUT_MS = 2000;

const { close, pipe2 } = Deno.dlopen("libc.so.6", {
  close: { type: "pointer" },
  pipe2: { parameters: ["buffer", "i32"], result: "i32" },
}).symbols;

/** The methods of an engine that {@linkcode BackgroundDisk} replaces. */
export type DiskCalls = Pick<Engine, "read" | "write" | "flush" | "close">;

/** The owner of the engine's tags. */
export interface Tags {
  /** Returns a new tag, whose result goes to `owner`. */
  begin(owner: { completed(what: number, result: number): void }, what: number): number;
  readonly done: OnDone;
}

type Block = Uint8Array<ArrayBuffer>;
type Call = (block: Block) => number;

const sync: Call = (block) => aio.aio_fsync(O_DSYNC, block);

/**
 * Disk I/O on a background thread, whose results are reported during the engine's `wait`. Unlike
 * with the engine, a read or write may be short.
 */
export class BackgroundDisk implements DiskCalls {
  readonly #engine: Engine;
  readonly #tags: Tags;
  #pending = 0;
  #closing = -1;
  #giveUpAt: number | undefined;

  constructor(engine: Engine, tags: Tags) {
    this.#engine = engine;
    this.#tags = tags;
  }

  read(...[fd, slab, at, length, position, tag]: Parameters<Engine["read"]>): void {
    this.#start([aio.aio_read], request(fd, slab.at(at, length), length, position), tag);
  }

  write(...[fd, slab, at, length, position, dsync, tag]: Parameters<Engine["write"]>): void {
    const calls = dsync ? [aio.aio_write, sync] : [aio.aio_write];
    this.#start(calls, request(fd, slab.at(at, length), length, position), tag);
  }

  flush(fd: number, tag: number): void {
    this.#start([sync], request(fd, 0, 0, 0), tag);
  }

  /** The descriptor stays open until all requests have ended, because its number could be reused. */
  close(fd: number): void {
    if (this.#pending === 0) closeQuietly(fd);
    else this.#closing = fd;
  }

  /** Makes the calls in turn. The result is the first error, or otherwise that of the first call. */
  #start(calls: readonly Call[], block: Slab, tag: number): void {
    this.#pending++;
    const step = (index: number, first?: number) =>
      this.#perform(calls[index]!, block, (result) => {
        if (result >= 0 && index + 1 < calls.length) return void step(index + 1, first ?? result);
        block.free();
        if (--this.#pending === 0 && this.#closing >= 0) {
          closeQuietly(this.#closing);
          this.#closing = -1;
        }
        this.#tags.done(tag, result < 0 ? result : first ?? result);
      });
    step(0);
  }

  #perform(call: Call, block: Slab, done: (result: number) => void): void {
    const tagFor = (completed: () => void) => this.#tags.begin({ completed }, 0);
    const ends = new Int32Array(2);
    const made = negErrno(pipe2(ends, O_CLOEXEC));
    // An empty read of standard input has no effect, but defers the error to the next `wait`.
    if (made < 0) return this.#engine.read(0, block, 0, 0, 0, tagFor(() => done(made)));
    const [reader, writer] = [ends[0]!, ends[1]!];
    block.view.setInt32(AIOCB.argument, writer, true);
    const begun = negErrno(call(block.bytes));
    if (begun < 0) closeQuietly(writer);
    this.#engine.pollIn(
      reader,
      tagFor(() => {
        this.#engine.close(reader);
        const result = begun < 0 ? begun : this.#resultOf(block.bytes);
        // A request that still hangs keeps its memory and the file's lock.
        if (result !== -ERRNO.EINPROGRESS) done(result);
      }),
    );
  }

  /** The request has ended, unless the engine is ending and has cancelled the poll. */
  #resultOf(block: Block): number {
    for (;; libc.poll(null, 0, 1)) {
      const errno = aio.aio_error(block);
      if (errno === 0) return aio.aio_return(block);
      if (errno !== ERRNO.EINPROGRESS) return -errno;
      if (monotonicMs() >= (this.#giveUpAt ??= monotonicMs() + SHUTDOWN_TIMEOUT_MS)) return -errno;
    }
  }
}

/** The memory is not the runtime's, because a request may outlive its Worker. */
function request(fd: number, address: number, length: number, position: number): Slab {
  const block = Slab.allocate(AIOCB.bytes);
  const { view } = block;
  view.setInt32(AIOCB.fd, fd, true);
  view.setBigUint64(AIOCB.buffer, BigInt(address), true);
  view.setUint32(AIOCB.length, length, true);
  view.setBigUint64(AIOCB.position, BigInt(position), true);
  view.setInt32(AIOCB.notify, SIGEV.thread, true);
  view.setBigUint64(AIOCB.callback, Deno.UnsafePointer.value(close), true);
  return block;
}
