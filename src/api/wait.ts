/** Waits for a state of the agent. `client.ts` omits this, so that `bascule health` loads no timers. */
import { pause } from "../os/process/timers.ts";

/**
 * Calls `probe` at intervals until it returns a value other than undefined. The probe receives the
 * milliseconds since its first call. It enforces the time limit by throwing, because only the probe
 * can state what is still missing.
 */
export async function waitFor<Result>(
  intervalMs: number,
  probe: (waitedMs: number) => Result | undefined | Promise<Result | undefined>,
): Promise<Result> {
  for (const began = performance.now();; await pause(intervalMs)) {
    const result = await probe(performance.now() - began);
    if (result !== undefined) return result;
  }
}
