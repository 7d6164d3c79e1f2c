/** Puts a time limit on queries that an unresponsive disk could block. */
import { pause } from "../../os/process/timers.ts";

/** How long an answer may take, in milliseconds. */
const PATIENCE = 1_000;

/**
 * Asks, and takes `late` for the answer to what takes too long. While one question is open no other is sent after
 * it: each holds up a thread.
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
