/** Copies a running guest to another node, where it arrives paused. */
import type { MigrationSettings } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import type { Enclosure } from "../resource_guard.ts";
import { destroy, ensureRunning, qemuOf, RETRY_INTERVAL, stateOf, virsh } from "./domain.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** How long a cancelled migration may take to end before `virsh` is killed, in milliseconds. */
const CANCEL_PATIENCE = 3_000;
/** The additional time if QEMU has exited, because the migration has then probably succeeded. */
const CONFIRM_PATIENCE = 30_000;
/** How long the last phase of a migration may keep the guest paused, in milliseconds. */
const PAUSE_LIMIT = 10_000;
const WATCH_INTERVAL = 2_000;

/** One migration of the domain `name` to the node `to`. */
export interface Transfer {
  readonly name: string;
  readonly to: string;
  readonly settings: MigrationSettings;
  readonly enclosure: Enclosure | undefined;
}

/**
 * Resolves when the target has the guest's final state and QEMU has exited on this node. That can
 * still happen after `cancel` is aborted. Otherwise it rejects, and the guest continues on this node.
 */
export async function transfer(
  { name, to, settings, enclosure }: Transfer,
  cancel: AbortSignal,
): Promise<void> {
  const qemu = qemuOf(name);
  const over = new AbortController();
  const words = [...settings.options, `--desturi=${settings.uri}`]
    .map((word) => word.replaceAll("{node}", to));
  const command = ["migrate", name, "--live", "--suspend", "--auto-converge", ...words];
  const migrating = virsh(command, over.signal, enclosure).finally(() => over.abort());
  const supervising = supervise(name, cancel, over);
  try {
    await migrating;
  } catch (error) {
    const stall = await supervising;
    // libvirt leaves the guest paused if it cannot tell whether the target has started it. The target
    // never does after a failure. If this attempt fails too, the health check resumes the guest.
    if (qemu !== undefined) await ensureRunning(name, qemu, enclosure).catch(() => {});
    throw stall ?? error;
  }
  // virsh also reports success if only the removal of the paused original has failed.
  if (hasQemu(name)) await destroy(name, qemu);
}

/** An error must not disguise the outcome of a migration. The stop that follows asks again. */
function hasQemu(name: string): boolean {
  try {
    return qemuOf(name) !== undefined;
  } catch {
    return false;
  }
}

/** Aborts the migration when it is cancelled or has stalled. Returns the error for a stall. */
async function supervise(
  name: string,
  cancel: AbortSignal,
  over: AbortController,
): Promise<Error | null> {
  const hasStalled = await staysPaused(name, AbortSignal.any([cancel, over.signal]));
  await Promise.all([abortJob(name, over.signal), killLater(name, over)]);
  const text = `the target did not respond while the guest was paused for ${PAUSE_LIMIT / 1000} s`;
  return hasStalled ? new Error(text) : null;
}

/**
 * Resolves to true once the migration has kept the guest paused for `PAUSE_LIMIT`, or to false when
 * the signal is aborted. libvirt itself has no time limit for this last phase.
 */
async function staysPaused(name: string, signal: AbortSignal): Promise<boolean> {
  for (let since = Infinity;;) {
    await pause(WATCH_INTERVAL, signal);
    if (signal.aborted) return false;
    const isPaused = await stateOf(name, signal).catch(() => "") === "paused (migrating)";
    since = isPaused ? Math.min(since, runningMs()) : Infinity;
    if (runningMs() - since >= PAUSE_LIMIT) return true;
  }
}

async function abortJob(name: string, over: AbortSignal): Promise<void> {
  while (!over.aborted) {
    // This fails until the job has begun.
    await virsh(["domjobabort", name], over).catch(() => {});
    await pause(RETRY_INTERVAL, over);
  }
}

/**
 * Kills `virsh` after a grace period. This is the last resort, because only a `virsh` that exits
 * normally reports where the guest is.
 */
async function killLater(name: string, over: AbortController): Promise<void> {
  await pause(CANCEL_PATIENCE, over.signal);
  if (!hasQemu(name)) await pause(CONFIRM_PATIENCE, over.signal);
  over.abort("it was cancelled");
}
