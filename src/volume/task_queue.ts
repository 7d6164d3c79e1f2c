/**
 * Serializes changes of a replica's role and identity. Each may take several disk operations, and
 * none may start before the previous one is durable.
 */
export class TaskQueue {
  readonly #tasks: ((done: () => void) => void)[] = [];
  readonly #unfinished = new Set<() => void>();
  #running = false;
  #ended = false;

  /**
   * Runs `task` after all earlier ones. The task must call `done` when it has finished, and may do
   * so synchronously. `dropped` is called if the queue ends before that.
   */
  add(task: (done: () => void) => void, dropped = () => {}): void {
    if (this.#ended) return dropped();
    this.#unfinished.add(dropped);
    this.#tasks.push((done) =>
      task(() => {
        this.#unfinished.delete(dropped);
        done();
      })
    );
    if (!this.#running) this.#next();
  }

  /** Drops all queued and future tasks, after the disk has failed. */
  end(): void {
    this.#ended = true;
    this.#tasks.length = 0;
    for (const dropped of this.#unfinished) dropped();
    this.#unfinished.clear();
  }

  #next(): void {
    for (;;) {
      const task = this.#ended ? undefined : this.#tasks.shift();
      if (task === undefined) {
        this.#running = false;
        return;
      }
      this.#running = true;
      let inside = true;
      let finished = false;
      task(() => {
        if (finished) throw new Error("a task of the volume ended twice");
        finished = true;
        if (!inside) this.#next();
      });
      inside = false;
      if (!finished) return;
    }
  }
}
