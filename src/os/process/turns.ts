/**
 * Shares the main thread between heartbeats and blocking work, such as starting a process or reading
 * /proc. Each piece of that work is short, but a hundred groups that start at once would together
 * block the thread for longer than a lease.
 */

/** Work may begin for this many milliseconds before timers and sockets are served again. */
const SLICE = 5;

const waiting: (() => void)[] = [];
let sliceEnds = -Infinity;
let lastTurn = -Infinity;

/** Runs `work` as soon as the thread has time for it, in the order of the calls. */
export function inTurn<T>(work: () => T): Promise<T> {
  return new Promise((resolve) => {
    waiting.push(() => resolve(Promise.try(work)));
    if (waiting.length > 1) return;
    if (performance.now() - lastTurn > SLICE) beginSlice();
    else runWaiting();
  });
}

function beginSlice(): void {
  sliceEnds = performance.now() + SLICE;
  runWaiting();
}

function runWaiting(): void {
  for (; waiting.length > 0; waiting.shift()) {
    if (performance.now() >= sliceEnds) return void setTimeout(beginSlice, 1);
    waiting[0]!();
    lastTurn = performance.now();
  }
}

/**
 * Lets concurrent callers share a survey. Each receives the result of one that began after its call,
 * so that it sees everything that happened before.
 */
export function shared<T>(survey: () => Promise<T>): () => Promise<T> {
  let running: Promise<unknown> = Promise.resolve();
  let next: Promise<T> | null = null;
  return () => {
    if (next !== null) return next;
    next = running.then(() => {
      next = null;
      return survey();
    });
    running = next.then(() => {}, () => {});
    return next;
  };
}
