/** Flushes the cached data of a group that is still serving, so that its stop has little to write. */
import { withElapsed } from "../../base/phrases.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { ResourceKind } from "../kind.ts";

/** A round of at most this many milliseconds has left too little for another one to pay. */
const SHORT_MS = 10;
/** A round must be shorter than this share of the previous one, or the clients outrun the disk. */
const PROGRESS = 0.75;

/** Each round flushes what the clients wrote during the previous one. Never rejects. */
export async function flushInRounds(
  resources: readonly Pick<ResourceKind, "flush">[],
  signal: AbortSignal,
  clock = runningMs,
): Promise<void> {
  for (let previous = Infinity; !signal.aborted;) {
    const began = clock();
    // The stop encounters the same errors, and reports them.
    await Promise.allSettled(resources.map(async (resource) => await resource.flush?.(signal)));
    const took = clock() - began;
    if (took <= SHORT_MS || took > PROGRESS * previous) return;
    previous = took;
  }
}

/** Flushes the resources, and returns the text for the event log. */
export async function describeFlush(
  resources: readonly ResourceKind[],
  signal: AbortSignal,
): Promise<string> {
  const began = runningMs();
  await flushInRounds(resources, signal);
  return withElapsed("Cached data was flushed before the stop", runningMs() - began);
}
