/** Pushes the configuration that all nodes run, if it has arrived through copies and restarts. */
import { isUnpushedConsensus, type ReadonlyState } from "../cluster/queries.ts";
import type { OperatorCommand } from "../protocol/operator_command.ts";

/** Each node waits this many milliseconds longer than the previous one, so that usually one pushes. */
const TURN_MS = 1000;
/** The milliseconds after which a push that has failed is repeated. */
const RETRY_MS = 30_000;

/** The cluster would otherwise take the file of the last push for the right one for ever. */
export class UnanimousPush {
  #dueAt: number | undefined;
  #isAsking = false;

  constructor(private readonly ask: (command: OperatorCommand) => Promise<unknown>) {}

  /** Called periodically, and not from within a step of the core. */
  observe(state: ReadonlyState, now: number): void {
    if (this.#isAsking) return;
    if (!isUnpushedConsensus(state)) return void (this.#dueAt = undefined);
    const { pushed: { hash, nodes }, self } = state;
    this.#dueAt ??= now + TURN_MS * nodes.findIndex(({ name }) => name === self.node);
    if (now < this.#dueAt) return;
    [this.#isAsking, this.#dueAt] = [true, now + RETRY_MS];
    void this.ask({ type: "push", hash, unanimous: true }).finally(() => this.#isAsking = false);
  }
}
