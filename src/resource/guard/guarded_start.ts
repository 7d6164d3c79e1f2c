/** Starts a resource that runs programs, in coordination with the guard. */

import type { ResourceConfig } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { inTurn } from "../../os/process/turns.ts";
import type { ResourceKind } from "../kind.ts";
import type { GroupGuard } from "./group_guard.ts";
import { providesVolume } from "../../config/constraints/shared.ts";

/** Whether a resource starts programs, which the guard can freeze and kill. */
export function runsPrograms({ kind }: Pick<ResourceConfig, "kind">): boolean {
  return !providesVolume(kind) && kind !== "mount" && kind !== "ip" && kind !== "route";
}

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
