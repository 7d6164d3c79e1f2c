/** Puts a time limit on queries that an unresponsive disk could block. */
import { pause } from "../../os/process/timers.ts";

/** The timeout of a query, in milliseconds. */
const TIMEOUT_MS = 1_000;

/**
 * Returns a function that runs `ask`, and resolves to `late` if that times out. Calls share a
 * pending query instead of starting another, because each blocked query occupies a thread.
 */
export function boundedQuery<T>(
  ask: () => Promise<T>,
  late: T,
  limit: () => number = () => TIMEOUT_MS,
): () => Promise<T> {
  let open: Promise<T> | null = null;
  return async () => {
    open ??= ask().finally(() => open = null);
    const patience = new AbortController();
    try {
      return await Promise.race([open, pause(limit(), patience.signal).then(() => late)]);
    } finally {
      patience.abort();
    }
  };
}
