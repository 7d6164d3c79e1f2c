/** The events that reach a runner's shell while it is carrying out the effects of an earlier one. */
import type { Runner } from "./runner.ts";
import type { RunnerEffect, RunnerEvent } from "./runner_types.ts";

/**
 * Appends an event. A replacement supersedes one that is still waiting, because the shell keeps only
 * the resources of the newest.
 */
export function enqueue(queue: RunnerEvent[], event: RunnerEvent): void {
  const older = event.type === "replace" ? queue.findIndex(({ type }) => type === "replace") : -1;
  if (older >= 0) queue.splice(older, 1);
  queue.push(event);
}

/** Yields the effects of all events in order, including those that are appended meanwhile. */
export function* drain(
  queue: RunnerEvent[],
  runner: Runner,
  now: () => number,
): Generator<RunnerEffect> {
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
    yield* runner.step(now(), next);
  }
}

/** Calls `tick` after some milliseconds, unless they are infinite, and returns the timer. */
export function tickAfter(
  wait: number,
  tick: () => void,
): ReturnType<typeof setTimeout> | undefined {
  if (wait === Infinity) return undefined;
  return setTimeout(tick, Math.min(Math.max(0, Math.ceil(wait)), 2 ** 31 - 1));
}
