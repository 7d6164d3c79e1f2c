/** The threads of a simulated agent. */

/** While a thread is paused, its actions are queued in `waiting`. */
export class Thread {
  heldUntil = 0;
  waiting: (() => void)[] = [];
}
