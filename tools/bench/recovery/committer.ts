/** An NBD client that writes and flushes one block after the other, and records every commit. */
import type { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../../src/os/process/timers.ts";

const BLOCK = crypto.getRandomValues(new Uint8Array(4096));
const BLOCKS = 256;

/** When a commit began, in milliseconds since 1970, and how many milliseconds it took. */
export interface Commit {
  readonly at: number;
  readonly took: number;
}

export class Committer {
  readonly #commits: Commit[] = [];
  readonly #work: Promise<void>;
  #isOver = false;

  /** `rest` is the pause between two commits, in milliseconds. */
  constructor(volume: NbdConnection, rest: number) {
    this.#work = this.#commit(volume, rest);
    // `stop` reports the error.
    this.#work.catch(() => {});
  }

  /** Finishes the current commit, disconnects and returns all commits. */
  async stop(): Promise<readonly Commit[]> {
    this.#isOver = true;
    await this.#work;
    return this.#commits;
  }

  async #commit(volume: NbdConnection, rest: number): Promise<void> {
    while (!this.#isOver) {
      const at = Date.now();
      const began = performance.now();
      await volume.write(this.#commits.length % BLOCKS * BLOCK.length, BLOCK);
      await volume.flush();
      this.#commits.push({ at, took: performance.now() - began });
      if (rest > 0) await sleep(rest);
    }
    await volume.disconnect();
  }
}
