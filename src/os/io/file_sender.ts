/** Sends parts of files to sockets without waiting for the receiver. */
import { ERRNO } from "../errno.ts";
import { libc, negErrno } from "../libc.ts";

const F_SETFL = 4;
const O_NONBLOCK = 0o4000;

/** sendfile(2) has no flag against waiting, so a blocking socket changes its mode for a batch of sends. */
export class FileSender {
  readonly #position = new Uint32Array(2);
  #unblocked = -1;

  /** Makes a socket non-blocking until `restore` is called. */
  unblock(socket: number): void {
    if (socket === this.#unblocked) return;
    this.restore();
    libc.fcntl(socket, F_SETFL, O_NONBLOCK);
    this.#unblocked = socket;
  }

  /** Returns the number of bytes that the socket took, or a negated errno. */
  send(socket: number, file: number, position: number, length: number): number {
    this.#position[0] = position;
    this.#position[1] = position / 4294967296;
    const sent = negErrno(libc.sendfile(socket, file, this.#position, length));
    // A result of 0 means that the file has been truncated.
    return sent === 0 ? -ERRNO.EIO : sent;
  }

  /** Makes the socket blocking again, if `unblock` has changed one. */
  restore(): void {
    if (this.#unblocked >= 0) libc.fcntl(this.#unblocked, F_SETFL, 0);
    this.#unblocked = -1;
  }
}
