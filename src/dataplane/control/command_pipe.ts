/** The main thread's end of the socket pair that carries commands to a Worker. */
import { ERRNO, errnoText } from "../../os/errno.ts";
import { closeQuietly, libc, negErrno } from "../../os/libc.ts";
import { setNonblocking, socketPair } from "../../os/net/sockets.ts";
import { encodeCommand, type WorkerCommand } from "./messages.ts";

const MSG_NOSIGNAL = 0x4000;

/** The delay before a send to a full socket is retried, in milliseconds. */
const RETRY = 20;
/** A Worker with a larger backlog of unread commands is considered failed. */
const BACKLOG_BYTES = 8 << 20;

/**
 * Sends commands without blocking, and queues those that the socket cannot take. A Worker that is
 * stuck on its disk therefore cannot stop the main thread's heartbeats.
 */
export class CommandPipe<Command extends { readonly type: string } = WorkerCommand> {
  /** Descriptor for the Worker, which closes it. */
  readonly workerEnd: number;
  readonly #end: number;
  #waiting: Uint8Array<ArrayBuffer>[] = [];
  #backlog = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #closed = false;
  readonly #broken: (reason: string) => void;

  /**
   * Creates the socket pair, or throws an OsError. `broken` is called asynchronously if the Worker
   * becomes unreachable.
   */
  constructor(broken: (reason: string) => void) {
    this.#broken = broken;
    [this.#end, this.workerEnd] = socketPair();
    setNonblocking(this.#end, true);
  }

  /**
   * Queues a command. It is silently dropped if the Worker has ended, which is reported separately.
   */
  send(command: Command): void {
    if (this.#closed) return;
    // Skip a `wake` if other commands are queued, because they will wake the Worker anyway.
    if (command.type === "wake" && this.#waiting.length > 0) return;
    const bytes = encodeCommand(command);
    this.#backlog += bytes.length;
    if (this.#backlog > BACKLOG_BYTES) {
      return this.#fail(`it has not read ${this.#backlog} bytes of commands`);
    }
    this.#waiting.push(bytes);
    this.#flush();
  }

  /** Closes this end; the Worker sees the end of the stream. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    clearTimeout(this.#timer);
    this.#waiting = [];
    closeQuietly(this.#end);
  }

  #flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    while (this.#waiting.length > 0) {
      const bytes = this.#waiting[0]!;
      const sent = negErrno(
        libc.sendto(this.#end, bytes, bytes.length, MSG_NOSIGNAL, null, 0),
      );
      if (sent === -ERRNO.EAGAIN || sent === -ERRNO.EINTR) {
        this.#timer = setTimeout(() => this.#flush(), RETRY);
        return;
      }
      // The Worker has closed its end, and will report the reason in a message.
      if (sent === -ERRNO.EPIPE || sent === -ERRNO.ECONNRESET) return this.close();
      if (sent < 0) return this.#fail(`cannot send commands to it: ${errnoText(sent)}`);
      this.#backlog -= sent;
      if (sent < bytes.length) this.#waiting[0] = bytes.slice(sent);
      else this.#waiting.shift();
    }
  }

  #fail(reason: string): void {
    this.close();
    queueMicrotask(() => this.#broken(reason));
  }
}
