/** Maps each operation of the engine to the handler of its completion. */

/** The handler for the completions of the operations that it has started. */
export interface Completion {
  /**
   * `what` is the code that was passed to {@linkcode Operations.begin}, and `result` comes from the
   * engine.
   */
  completed(what: number, result: number): void;
}

const NOBODY: Completion = {
  completed() {
    throw new Error("an operation completed that was never started");
  },
};

/**
 * Assigns the tags of engine operations. Each tag maps to a handler and a code that the handler
 * chooses. Tags are reused, so the arrays grow only to the peak number of concurrent operations.
 */
export class Operations {
  #owners: Completion[] = [];
  #whats: number[] = [];
  #free: number[] = [];
  #pending = 0;

  /** The number of outstanding operations. */
  get pending(): number {
    return this.#pending;
  }

  /** Returns the tag for an operation that is about to start. */
  begin(owner: Completion, what: number): number {
    this.#pending++;
    const tag = this.#free.pop();
    if (tag === undefined) {
      this.#owners.push(owner);
      this.#whats.push(what);
      return this.#owners.length - 1;
    }
    this.#owners[tag] = owner;
    this.#whats[tag] = what;
    return tag;
  }

  /** Dispatches a completion to its handler. Pass this to `Engine.wait`. */
  readonly done = (tag: number, result: number): void => {
    const owner = this.#owners[tag]!;
    const what = this.#whats[tag]!;
    this.#owners[tag] = NOBODY;
    this.#free.push(tag);
    this.#pending--;
    owner.completed(what, result);
  };

  /** Like `done`, for a data plane that is ending. */
  readonly discard = (tag: number, result: number): void => {
    try {
      this.done(tag, result);
    } catch {
      // Ignore errors, because the volume may already have failed. Completions are now collected
      // only so that the memory can be freed.
    }
  };
}

/** A data plane that has stopped waits this many milliseconds for its pending operations. */
export const DRAIN_TIMEOUT_MS = 2000;
