/**
 * Finds the processes that were started for a resource, in any process group, by the environment
 * variables that they inherited.
 */

import { errorMessage } from "../../base/errors.ts";
import { isRunning, killProcess, type ProcessIdentity } from "../../os/process/process.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import { inTurn, shared } from "../../os/process/turns.ts";
import type { ResourceContext } from "../kind.ts";
import { launcherProgram } from "./launcher.ts";
import { endAll, POLL_MS } from "./process_group.ts";
import { isReaper } from "./reaper.ts";
import { type Surveyed, surveyProcesses } from "./survey.ts";

/** Which command created a process: any of the resource, a start under the guard, or any other. */
export type Origin = "any" | "start" | "other";
type Find = () => ProcessIdentity[] | Promise<ProcessIdentity[]>;

/** The time for a daemon that is already exiting, before it is sent SIGTERM. In milliseconds. */
const EXIT_GRACE = 1_000;
/**
 * The fraction of the timeout that a forced stop gives to the script before it kills the service's
 * processes.
 */
const SCRIPT_SHARE = 0.5;
/** The number of surveys in one search is limited, because a reaper may be keeping only a zombie. */
const MAX_SURVEYS = 3;

/**
 * Returns an id for an agent, based on its state directory. It includes the inode, because an agent
 * in a container may use the same path. The path is resolved below `root`.
 */
export function instanceOf(state: string, root = ""): string {
  try {
    const { dev, ino } = Deno.statSync(`${root}${state}`);
    return `${state} ${dev}:${ino}`;
  } catch {
    // A scan of /proc asks this about processes that may have exited.
    return state;
  }
}

const survey = shared(async () => {
  const all = await surveyProcesses(launcherProgram());
  const marked = all.filter(({ marks }) => marks.length > 0);
  return { marked, children: Map.groupBy(all, ({ parent }) => parent) };
});

function isMarked(process: Surveyed, id: string | null, instance: string, origin: Origin): boolean {
  const valueOf = (start: string) =>
    process.marks.find((mark) => mark.startsWith(start))?.slice(start.length);
  if (id !== null && valueOf("BASCULE_RESOURCE=") !== id) return false;
  const isGuarded = valueOf("BASCULE_GUARD=") !== undefined;
  if (origin !== "any" && isGuarded !== (origin === "start")) return false;
  const [mark, path] = [valueOf("BASCULE_INSTANCE="), instance.replace(/ \d+:\d+$/, "")];
  // Older versions recorded only the path, which must lead to the same directory.
  return mark === instance ||
    mark === path && instanceOf(path, `/proc/${process.identity.pid}/root`) === instance;
}

/**
 * The processes that this instance started for one resource or for any, and their descendants that have
 * kept their environment.
 */
export async function markedProcesses(
  id: string | null,
  instance: string,
): Promise<ProcessIdentity[]> {
  const { marked } = await survey();
  return await inTurn(() =>
    marked.filter((each) => isMarked(each, id, instance, "any"))
      .map(({ identity }) => identity).filter(isRunning)
  );
}

/** The marked processes of a resource with their descendants, but without reapers. */
export async function serviceProcesses(
  id: string,
  instance: string,
  origin: Origin = "any",
): Promise<ProcessIdentity[]> {
  for (let round = 1;; round++) {
    const { marked, children } = await survey();
    const { found, services } = await inTurn(() => {
      const tree = new Set(marked.filter((each) => isMarked(each, id, instance, origin)));
      // The loop also visits the members that it adds.
      for (const { identity } of tree) {
        for (const child of children.get(identity.pid) ?? []) tree.add(child);
      }
      const found = Array.from(tree, ({ identity }) => identity);
      // A reaper that has exited meanwhile has no name any more, so the order of the checks matters.
      return { found, services: found.filter((each) => !isReaper(each.pid) && isRunning(each)) };
    });
    // If only a reaper is left, a process may have forked and exited since the survey.
    if (services.length > 0 || round === MAX_SURVEYS || !found.some(isRunning)) return services;
  }
}

/** The given processes that are still running, and their descendants. */
export async function withDescendants(
  roots: readonly ProcessIdentity[],
): Promise<ProcessIdentity[]> {
  if (roots.length === 0) return [];
  const { children } = await survey();
  return await inTurn(() => {
    const tree = new Map(roots.filter(isRunning).map((each) => [each.pid, each]));
    // The loop also visits the members that it adds.
    for (const pid of tree.keys()) {
      for (const { identity } of children.get(pid) ?? []) tree.set(identity.pid, identity);
    }
    return [...tree.values()];
  });
}

/**
 * Kills the marked processes of a resource and their descendants, and returns their pids. Rejects
 * if one survives.
 */
export function killMarked(
  id: string,
  instance: string,
  origin: Origin = "any",
): Promise<number[]> {
  return killFound(() => serviceProcesses(id, instance, origin));
}

async function killFound(find: Find): Promise<number[]> {
  const found = new Map<number, ProcessIdentity>();
  const left = async () => {
    // Remember all processes found so far. A child started by `su -` has no mark, and cannot be
    // found once its parent is dead.
    for (const one of await find()) found.set(one.pid, one);
    return [...found.values()].filter(isRunning);
  };
  const kill = (members: readonly ProcessIdentity[]) =>
    members.forEach((one) => killProcess(one, "SIGKILL"));
  await endAll(left, kill, ({ pid }) => pid);
  return [...found.keys()];
}

/**
 * Sends `stopSignal` to a resource's processes and waits for them to exit. Returns the pids that
 * are still running when `signal` is aborted.
 */
export async function signalMarked(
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

/** Like {@linkcode endLeftovers}, for the processes that `find` returns. */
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
    const asked = await withTimeout(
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
export async function survivorsOf(
  processes: readonly ProcessIdentity[],
  signal: AbortSignal,
): Promise<ProcessIdentity[]> {
  let left = processes.filter(isRunning);
  while (left.length > 0 && !signal.aborted) {
    await pause(POLL_MS, signal);
    left = left.filter(isRunning);
  }
  return left;
}

/**
 * Performs the forced stop of a scripted service. If the script fails or hangs, the service's
 * processes are killed, because another node may soon start it. Returns whether they were killed.
 * Rejects if the script failed and no process was found.
 */
export async function stopOrKill(
  { id, stopTimeout }: { readonly id: string; readonly stopTimeout: number },
  { instance, log }: ResourceContext,
  signal: AbortSignal,
  stop: (signal: AbortSignal) => Promise<void>,
): Promise<boolean> {
  try {
    await withTimeout(
      stopTimeout * SCRIPT_SHARE,
      (limit) => stop(AbortSignal.any([signal, limit])),
    );
    return false;
  } catch (error) {
    const pids = instance === undefined ? [] : await killMarked(id, instance);
    if (pids.length === 0) throw error;
    const why = errorMessage(error);
    log("warning", `${id}: ${why}. Sent SIGKILL to pid ${pids.join(", ")}`);
    return true;
  }
}
