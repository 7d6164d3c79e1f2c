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
import { isReaper } from "./reaper.ts";

/** Which command created a process: any command of the resource, or a start under the guard. */
export type Origin = "any" | "start";
type Find = () => ProcessIdentity[] | Promise<ProcessIdentity[]>;

/** The time for a daemon that is already exiting, before it is sent SIGTERM. In milliseconds. */
const EXIT_GRACE = 1_000;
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
  origin: Origin = "any",
): Promise<ProcessIdentity[]> {
  const path = instance.replace(/ \d+:\d+$/, "");
  return findMarked({
    ...(id !== null && { BASCULE_RESOURCE: id }),
    ...(origin === "start" && { BASCULE_GUARD: () => true }),
    // Older versions recorded only the path, which must lead to the same directory.
    BASCULE_INSTANCE: (mark, pid) =>
      mark === instance || mark === path && instanceOf(path, `/proc/${pid}/root`) === instance,
  });
}

/** The marked processes of a resource with their descendants, but without reapers. */
export async function serviceProcesses(
  id: string,
  instance: string,
  origin: Origin = "any",
): Promise<ProcessIdentity[]> {
  const all = await withDescendants(await markedProcesses(id, instance, origin));
  // A reaper that has exited meanwhile has no name any more, so the order of the checks matters.
  return all.filter((each) => !isReaper(each.pid) && isRunning(each));
}

/** KILLs them all with their descendants, and gives the pids that there were. Rejects when one withstands. */
export function endMarked(
  id: string,
  instance: string,
): Promise<number[]> {
  return killFound(() => serviceProcesses(id, instance));
}

async function killFound(find: Find): Promise<number[]> {
  const found = new Map<number, ProcessIdentity>();
  const left = async () => {
    // Their children have another environment where `su -` started them, and another parent once theirs is dead.
    for (const one of await find()) found.set(one.pid, one);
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
  const asked = await serviceProcesses(id, instance);
  for (const one of asked) killProcess(one, stopSignal);
  return (await survivorsOf(asked, signal)).map(({ pid }) => pid);
}

/**
 * Ends the processes that a guarded start created and that the stop action has left, as systemd
 * does for a unit. Rejects if one is still running when the signal is aborted.
 */
export async function endLeftovers(
  id: string,
  context: ResourceContext,
  signal: AbortSignal,
  forced: boolean,
): Promise<void> {
  const { instance } = context;
  if (instance === undefined) return;
  await endFound(id, () => serviceProcesses(id, instance, "start"), context, signal, forced);
}

/** The same for the processes that `find` returns. */
export async function endFound(
  id: string,
  find: Find,
  { log }: ResourceContext,
  signal: AbortSignal,
  forced: boolean,
): Promise<void> {
  const tell = (name: string, pids: readonly number[]) => {
    if (pids.length === 0) return;
    log("warning", `${id}: sent ${name} to pid ${pids.join(", ")}, which the stop left running`);
  };
  if (forced) return tell("SIGKILL", await killFound(find));
  for (let found = await find(); found.length > 0; found = await find()) {
    const asked = await within(
      EXIT_GRACE,
      (it) => survivorsOf(found, AbortSignal.any([signal, it])),
    );
    for (const one of asked) killProcess(one, "SIGTERM");
    tell("SIGTERM", asked.map(({ pid }) => pid));
    const left = (await survivorsOf(asked, signal)).map(({ pid }) => pid);
    if (signal.aborted) throw new Error(`still running after SIGTERM: pid ${left.join(", ")}`);
  }
}

/** Waits until the processes have exited or the signal is aborted. */
async function survivorsOf(
  processes: readonly ProcessIdentity[],
  signal: AbortSignal,
): Promise<ProcessIdentity[]> {
  let left = processes.filter(isRunning);
  while (left.length > 0 && !signal.aborted) {
    await pause(LOOK_INTERVAL, signal);
    left = left.filter(isRunning);
  }
  return left;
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
