/** Waits for a disk operation for as long as the disk is making progress. */

import type { MountResource } from "../../config/types.ts";
import type { ResourceContext } from "../kind.ts";
import { deviceNumber } from "./mount_table.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** A disk that has done nothing for so long will not go on, milliseconds. */
const STALL_PATIENCE = 30_000;
/** Looks in that time. */
const LOOKS = 10;

/** For how long the disk of a mount may do nothing: a volume rests while it waits for a silent replica. */
export function patienceWith(
  { volume, ocfs2 }: Pick<MountResource, "volume" | "ocfs2">,
  context: Pick<ResourceContext, "volumes">,
  least = STALL_PATIENCE,
): number {
  if (volume === undefined) return least;
  return Math.max(least, context.volumes(volume).replicaWait ?? 0, ocfs2?.deadAfter ?? 0);
}

/**
 * Does something under a signal that is aborted, too, when this block device has done nothing for as long as
 * `patience`, in milliseconds. The time in which it `isExcused` does not count.
 */
export async function whileWorking<T>(
  device: string,
  signal: AbortSignal,
  action: (signal: AbortSignal) => Promise<T>,
  patience = STALL_PATIENCE,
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
  }, patience / LOOKS);
  try {
    return await action(AbortSignal.any([signal, stalled.signal]));
  } finally {
    clearInterval(timer);
  }
}

/** Undefined where the kernel does not say. */
function sectorsMoved(statistics: string): string | undefined {
  try {
    const [, , read, , , , written] = Deno.readTextFileSync(statistics).trim().split(/\s+/);
    return `${read} ${written}`;
  } catch {
    return undefined;
  }
}
