/**
 * Shares the main thread between heartbeats and blocking work, such as starting a process or reading
 * /proc. Each piece of that work is short, but a hundred groups that start at once would together
 * block the thread for longer than a lease. Only the rate of starts is limited, and not their
 * number, so that slow services do not delay the others.
 */
import { sleep } from "./timers.ts";

/** Work may begin for this many milliseconds before timers and sockets are served again. */
const SLICE = 5;
/** The same for {@linkcode inSlices}. */
const SHORT_SLICE = 2;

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

/** Calls `work` for each item of a long collection, and leaves half of the time to other work. */
export async function inSlices<T>(items: Iterable<T>, work: (item: T) => void): Promise<void> {
  let end = performance.now() + SHORT_SLICE;
  for (const item of items) {
    work(item);
    if (performance.now() < end) continue;
    await sleep(SHORT_SLICE);
    end = performance.now() + SHORT_SLICE;
  }
}

/**
 * If more than `callers` callers have shared a survey, the next survey waits for `rest`
 * milliseconds.
 */
const CROWD = { callers: 4, rest: 200 } as const;

/**
 * Lets concurrent callers share one run of `survey`, such as a scan of /proc. Each receives the
 * result of a run that began after its call, so the result is never stale. Pauses between busy runs
 * leave processor time for the programs that the callers are waiting for.
 */
export function shared<T>(survey: () => Promise<T>, rest: number = CROWD.rest): () => Promise<T> {
  let running: Promise<unknown> = Promise.resolve();
  let next: Promise<T> | null = null;
  let [callers, restEnds] = [0, 0];
  const run = async () => {
    const left = restEnds - performance.now();
    if (left > 0) await sleep(left);
    const isCrowded = callers > CROWD.callers;
    [next, callers] = [null, 0];
    const result = await survey();
    if (isCrowded) restEnds = performance.now() + rest;
    return result;
  };
  return () => {
    callers++;
    if (next !== null) return next;
    next = running.then(run);
    running = next.then(() => {}, () => {});
    return next;
  };
}
