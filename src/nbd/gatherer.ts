/** Fills buffers of known length from a byte stream that arrives in arbitrary pieces. */

/** A callback that receives a filled buffer. It may call `expect` for the next one. */
export type GatherStep = (filled: Uint8Array) => void;

/** Fills one buffer at a time. */
export class Gatherer {
  #target: Uint8Array | undefined;
  #fill = 0;
  #then: GatherStep | undefined;

  /** Directs the next bytes into `target`, which may be empty, and calls `then` when it is full. */
  expect(target: Uint8Array, then: GatherStep): void {
    this.#target = target;
    this.#fill = 0;
    this.#then = then;
  }

  /** Ignores all further input. */
  stop(): void {
    this.#target = undefined;
    this.#then = undefined;
  }

  /**
   * Copies `bytes` into the expected buffers, and calls the callback of each buffer that becomes
   * full.
   */
  consume(bytes: Uint8Array): void {
    let at = 0;
    while (this.#target !== undefined) {
      const target = this.#target;
      const count = Math.min(target.length - this.#fill, bytes.length - at);
      target.set(bytes.subarray(at, at + count), this.#fill);
      this.#fill += count;
      at += count;
      if (this.#fill < target.length) return;
      const then = this.#then!;
      this.stop();
      then(target);
    }
  }
}
