/** Starts a resource that runs programs, in coordination with the guard. */

import { boottimeMs } from "../../os/clock.ts";
import { inTurn } from "../../os/process/turns.ts";
import type { ResourceKind } from "../kind.ts";
import type { GroupGuard } from "./group_guard.ts";

/**
 * Starts a resource under a guard. `excuse` is called if the start fails after the lease has
 * lapsed, since the freeze may have caused the failure.
 */
export async function startGuarded(
  guard: GroupGuard,
  resource: ResourceKind,
  signal: AbortSignal,
  excuse: () => void,
): Promise<void> {
  const began = boottimeMs();
  let failed = true;
  try {
    await inTurn(() => guard.admit(signal));
    await resource.start(signal);
    failed = signal.aborted;
  } finally {
    if (failed && guard.lapsedSince(began)) excuse();
  }
}
