/**
 * Gives a command exclusive use of a volume's device in order to format or repair it. The command
 * locks a file, and the group's start waits before the mount while that file is locked. The lock is
 * released when the command exits for any reason.
 */
import { pause } from "../../os/process/timers.ts";

/** The interval at which the lock is polled, in milliseconds. */
const POLL_MS = 100;

/** The lock with which a command keeps a volume from being mounted. */
export interface MountHold extends Disposable {
  /** Whether the group's start has reached the mount and is waiting for this lock. */
  isStartWaiting(): boolean;
}

function fileOf(runtime: string, volume: string): string {
  return `${runtime}/${volume}.hold`;
}

/**
 * Keeps a volume from being mounted on this node. Returns null if another command holds the lock.
 */
export function holdMount(runtime: string, volume: string): MountHold | null {
  const file = Deno.openSync(fileOf(runtime, volume), { create: true, write: true, mode: 0o600 });
  if (!file.tryLockSync(true)) {
    file.close();
    return null;
  }
  file.truncateSync(0);
  return { isStartWaiting: () => file.statSync().size > 0, [Symbol.dispose]: () => file.close() };
}

/** Whether a command holds the lock that prevents mounting the volume. */
export function isHeld(runtime: string, volume: string): boolean {
  try {
    using file = Deno.openSync(fileOf(runtime, volume));
    return !file.tryLockSync(false);
  } catch {
    return false; // No command has ever created the file.
  }
}

/**
 * Waits until no command holds the lock that prevents mounting the volume. `waits` is called once
 * if waiting is necessary.
 */
export async function whenNotHeld(
  runtime: string,
  volume: string,
  signal: AbortSignal,
  waits: () => void,
): Promise<void> {
  using file = await Deno.open(fileOf(runtime, volume), { write: true }).catch((error) => {
    if (error instanceof Deno.errors.NotFound) return null;
    throw error;
  });
  for (let poll = 0; file !== null && !file.tryLockSync(true); poll++) {
    if (poll === 0) waits();
    file.truncateSync(signal.aborted ? 0 : 1);
    if (signal.aborted) {
      throw new Error('"bascule volume format" or "bascule volume fsck" is still running');
    }
    await pause(POLL_MS, signal);
  }
}
