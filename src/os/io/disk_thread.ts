/**
 * A thread that makes one blocking call of the C library at a time for the epoll engine.
 *
 * It is a Worker, because nothing lighter suffices. aio(7) can neither zero nor flush a range, and the
 * runtime's asynchronous calls need an event loop, to which the engine's thread never returns.
 *
 * @module
 */
import { ERRNO } from "../errno.ts";
import { libc } from "../libc.ts";
import { Message } from "./message.ts";
import { startWorker } from "../process/scheduling.ts";

const CALLS = ["preadv2", "pwritev2", "fdatasync", "msync", "fallocate"] as const;
/** The functions that a thread can call. */
export type DiskCall = (typeof CALLS)[number];

/** The indexes of the shared cells. */
const CELL = { state: 0, call: 1, hasReturned: 2, result: 3, threadId: 4 } as const;
const STATE = { idle: 0, assigned: 1, running: 2, ended: 3 } as const;
const MAX_ARGUMENTS = 5;

/** The only message to the Worker. */
interface Setup {
  readonly constants: { CALLS: typeof CALLS; CELL: typeof CELL; STATE: typeof STATE; EIO: number };
  readonly cells: Int32Array;
  readonly words: BigInt64Array;
  readonly event: number;
  readonly signal: bigint;
}

/** The program of the Worker. It is passed as text, so it must not use anything of this module. */
function serve({ data }: MessageEvent<Setup>): void {
  const { constants: { CALLS, CELL, STATE, EIO }, cells, words, event, signal } = data;
  const shape = { parameters: ["i64", "i64", "i64", "i64", "i64"], result: "i32" } as const;
  const calls = CALLS.map((name) => Deno.dlopen("libc.so.6", { [name]: shape }).symbols[name]!);
  const { __errno_location, eventfd_write } = Deno.dlopen("libc.so.6", {
    __errno_location: { parameters: [], result: "pointer" },
    eventfd_write: { parameters: ["i32", "u64"], result: "i32" },
  }).symbols;
  const errno = new Int32Array(Deno.UnsafePointerView.getArrayBuffer(__errno_location()!, 4));
  cells[CELL.threadId] = Number(Deno.readLinkSync("/proc/thread-self").split("/").at(-1));
  for (;;) {
    Atomics.wait(cells, CELL.state, STATE.idle);
    const state = Atomics.compareExchange(cells, CELL.state, STATE.assigned, STATE.running);
    if (state === STATE.ended) return;
    if (state !== STATE.assigned) continue;
    const result = calls[cells[CELL.call]!]!(words[0]!, words[1]!, words[2]!, words[3]!, words[4]!);
    Atomics.store(cells, CELL.result, result < 0 ? -(errno[0]! || EIO) : result);
    Atomics.store(cells, CELL.hasReturned, 1);
    Atomics.compareExchange(cells, CELL.state, STATE.running, STATE.idle);
    eventfd_write(event, signal);
  }
}

const PROGRAM = `data:text/javascript,${encodeURIComponent(`onmessage = ${serve}`)}`;

/** One thread. Its methods are called by the engine's thread. */
export class DiskThread {
  /** Describes the buffer of a read or write. */
  readonly message: Message;
  readonly #cells = new Int32Array(new SharedArrayBuffer(4 * Object.keys(CELL).length));
  readonly #words = new BigInt64Array(new SharedArrayBuffer(8 * MAX_ARGUMENTS));
  readonly #worker = startWorker(PROGRAM, "disk");

  /** After each call, the thread adds `signal` to the eventfd `event`. */
  constructor(event: number, signal: number) {
    this.message = new Message();
    const constants = { CALLS, CELL, STATE, EIO: ERRNO.EIO };
    const [cells, words] = [this.#cells, this.#words];
    const setup: Setup = { constants, cells, words, event, signal: BigInt(signal) };
    this.#worker.postMessage(setup);
  }

  /** The result of the last call, or a negated errno. It is valid after the signal. */
  get result(): number {
    return Atomics.load(this.#cells, CELL.result);
  }

  /** Starts a call. The signal of the previous one must have arrived. */
  start(call: DiskCall, ...values: number[]): void {
    const cells = this.#cells;
    for (let i = 0; i < values.length; i++) this.#words[i] = BigInt(values[i]!);
    cells[CELL.call] = CALLS.indexOf(call);
    cells[CELL.hasReturned] = 0;
    Atomics.store(cells, CELL.state, STATE.assigned);
    Atomics.notify(cells, CELL.state);
  }

  /**
   * Ends the thread. A call that has not begun is never made, and any other has reached the kernel when
   * this returns. The descriptor may then be closed, although its number will be used for another file.
   */
  end(): void {
    const cells = this.#cells;
    const isRunning = Atomics.exchange(cells, CELL.state, STATE.ended) === STATE.running;
    Atomics.notify(cells, CELL.state);
    while (isRunning && Atomics.load(cells, CELL.hasReturned) === 0 && !this.#sleepsInCall()) {
      libc.poll(null, 0, 1);
    }
    this.#worker.terminate();
  }

  /** Compares the first argument of the system call in which the thread sleeps. See proc(5). */
  #sleepsInCall(): boolean {
    try {
      const call = Deno.readTextFileSync(`/proc/self/task/${this.#cells[CELL.threadId]}/syscall`);
      return call.split(" ")[1] === `0x${this.#words[0]!.toString(16)}`;
    } catch {
      // The kernel does not tell, and a hung disk must not block the caller.
      return true;
    }
  }
}
