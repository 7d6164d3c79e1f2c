/**
 * Finds the processes that were started for a resource, in any process group, by the environment
 * variables that they inherited.
 */

import {
  findMarked,
  isRunning,
  killProcess,
  type ProcessIdentity,
  withDescendants,
} from "../../os/process/process.ts";
import type { ResourceContext } from "../kind.ts";
import { endAll, LOOK_INTERVAL, pause, within } from "./process_group.ts";

/** Share of a forced stop's time that a script gets before what it started is KILLed. */
const SCRIPT_SHARE = 0.5;

/**
 * Tells an agent from all others by its state directory, also from one in a container, whose directory has the
 * same path. `root`: where the path starts from.
 */
export function instanceOf(state: string, root = ""): string {
  try {
    const { dev, ino } = Deno.statSync(`${root}${state}`);
    return `${state} ${dev}:${ino}`;
  } catch {
    return state;
  }
}

/**
 * Processes that this instance started, for this resource or for any, and what those started, save what has
 * cleared its environment.
 */
export function markedProcesses(
  id: string | null,
  instance: string,
): Promise<ProcessIdentity[]> {
  const path = instance.replace(/ \d+:\d+$/, "");
  return findMarked({
    ...(id !== null && { BASCULE_RESOURCE: id }),
    // Older versions recorded only the path, which must lead to the same directory.
    BASCULE_INSTANCE: (mark, pid) =>
      mark === instance || mark === path && instanceOf(path, `/proc/${pid}/root`) === instance,
  });
}

/** KILLs them all with their descendants, and gives the pids that there were. Rejects when one withstands. */
export async function endMarked(id: string, instance: string): Promise<number[]> {
  const found = new Map<number, ProcessIdentity>();
  const left = async () => {
    // Their children have another environment where `su -` started them, and another parent once theirs is dead.
    for (const one of await withDescendants(await markedProcesses(id, instance))) {
      found.set(one.pid, one);
    }
    return [...found.values()].filter(isRunning);
  };
  const kill = (members: readonly ProcessIdentity[]) =>
    members.forEach((one) => killProcess(one, "SIGKILL"));
  await endAll(left, kill, ({ pid }) => pid);
  return [...found.keys()];
}

/** Sends them a signal that asks them to end, and gives the pids of those that still run when the signal is aborted. */
export async function askMarked(
  id: string,
  instance: string,
  stopSignal: number,
  signal: AbortSignal,
): Promise<number[]> {
  const asked = await withDescendants(await markedProcesses(id, instance));
  for (const one of asked) killProcess(one, stopSignal);
  let left = asked.filter(isRunning);
  while (left.length > 0 && !signal.aborted) {
    await pause(LOOK_INTERVAL, signal);
    left = left.filter(isRunning);
  }
  return left.map(({ pid }) => pid);
}

/**
 * Forced stop of a service that a script started: the script is tried, and where it does not do it, what it started
 * is KILLed, as another node may run the service soon. Gives whether it came to that; rejects when there was
 * nobody to KILL.
 */
export async function stopOrKill(
  { id, stopTimeout }: { readonly id: string; readonly stopTimeout: number },
  { instance, log }: ResourceContext,
  signal: AbortSignal,
  stop: (signal: AbortSignal) => Promise<void>,
): Promise<boolean> {
  try {
    await within(stopTimeout * SCRIPT_SHARE, (limit) => stop(AbortSignal.any([signal, limit])));
    return false;
  } catch (error) {
    const pids = instance === undefined ? [] : await endMarked(id, instance);
    if (pids.length === 0) throw error;
    const why = error instanceof Error ? error.message : String(error);
    log("warning", `${id}: ${why}. Sent SIGKILL to pid ${pids.join(", ")}`);
    return true;
  }
}
