/** The threads of a simulated agent. */

/** A thread of the agent: what happens to it waits while it is held up. */
export class Thread {
  heldUntil = 0;
  waiting: (() => void)[] = [];
}
