/** Waits for a disk operation for as long as the disk is making progress. */

import type { MountResource } from "../../config/types.ts";
import type { ResourceContext } from "../kind.ts";
import { deviceNumber } from "../../os/disk/mount_table.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** A disk counts as stalled after this many milliseconds without progress. */
const STALL_TIMEOUT_MS = 30_000;
/** The number of times that progress is sampled within the stall timeout. */
const SAMPLES = 10;

/**
 * The stall timeout for a mount's disk. A volume may need longer, because it pauses while waiting
 * for an unresponsive replica.
 */
export function stallTimeoutOf(
  { volume, ocfs2 }: Pick<MountResource, "volume" | "ocfs2">,
  context: Pick<ResourceContext, "volumes">,
  least = STALL_TIMEOUT_MS,
): number {
  if (volume === undefined) return least;
  return Math.max(least, context.volumes(volume).replicaWait ?? 0, ocfs2?.deadAfter ?? 0);
}

/**
 * Runs `action` with a signal that is also aborted if the block device makes no progress for
 * `patience` milliseconds. The timer restarts whenever `isExcused` is true.
 */
export async function withStallTimeout<T>(
  device: string,
  signal: AbortSignal,
  action: (signal: AbortSignal) => Promise<T>,
  patience = STALL_TIMEOUT_MS,
  isExcused = () => false,
): Promise<T> {
  const statistics = await Deno.stat(device)
    .then((info) => `/sys/dev/block/${deviceNumber(info)}/stat`, () => "");
  const stalled = new AbortController();
  let moved = sectorsMoved(statistics);
  let since = runningMs();
  const timer = setInterval(() => {
    const now = sectorsMoved(statistics);
    if (now !== moved || isExcused()) since = runningMs();
    moved = now;
    if (runningMs() - since >= patience) stalled.abort("its disk is making no progress");
  }, patience / SAMPLES);
  try {
    return await action(AbortSignal.any([signal, stalled.signal]));
  } finally {
    clearInterval(timer);
  }
}

/** The counters of sectors read and written, or undefined if the kernel does not provide them. */
function sectorsMoved(statistics: string): string | undefined {
  try {
    const [, , read, , , , written] = Deno.readTextFileSync(statistics).trim().split(/\s+/);
    return `${read} ${written}`;
  } catch {
    return undefined;
  }
}
