/** Puts a time limit on queries that an unresponsive disk could block. */
import { pause } from "../../os/process/timers.ts";

/** How long an answer may take, in milliseconds. */
const PATIENCE = 1_000;

/**
 * Returns a function that runs `ask`, and resolves to `late` if that times out. Calls share a
 * pending query instead of starting another, because each blocked query occupies a thread.
 */
export function question<T>(ask: () => Promise<T>, late: T, limit = PATIENCE): () => Promise<T> {
  let open: Promise<T> | null = null;
  return async () => {
    open ??= ask().finally(() => open = null);
    const patience = new AbortController();
    try {
      return await Promise.race([open, pause(limit, patience.signal).then(() => late)]);
    } finally {
      patience.abort();
    }
  };
}
