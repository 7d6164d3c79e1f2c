/** Rejects the results of a disk whose page cache has lost writes. */
import { takeWritebackError } from "../os/disk/writeback.ts";

/** The kernel does not tell which writes were lost, so one error invalidates the whole disk. */
export class WritebackWatch {
  /** Is called once, before the first result is rejected. */
  onFailure: (errno: number) => void = () => {};
  readonly #fd: number | undefined;
  #errno = 0;
  #isReported = false;

  /** `fd` comes from `openWritebackWatch`. A disk with direct I/O has none. */
  constructor(fd: number | undefined) {
    this.#fd = fd;
  }

  /** Whether any writeback has failed so far. This does not call `onFailure`. */
  hasFailed(): boolean {
    if (this.#errno === 0 && this.#fd !== undefined) this.#errno = takeWritebackError(this.#fd);
    return this.#errno !== 0;
  }

  /** Reports a new failure. It must not be called from within the volume. */
  check(): void {
    if (this.#isReported || !this.hasFailed()) return;
    this.#isReported = true;
    this.onFailure(this.#errno);
  }

  /** Checks, and returns the result of an operation that has just ended, or a negated errno. */
  confirm(result: number): number {
    this.check();
    return this.#errno === 0 ? result : -this.#errno;
  }
}
