/**
 * The agent's side of the reaper (src/native/guarded.h), which is the parent of a guarded start and
 * of every process that the start leaves running.
 */

import { endOf, endOfStatus, type ProcessEnd } from "../../os/process/process_end.ts";
import { identityOf } from "../../os/process/process.ts";
import { spawnLauncher } from "../../os/process/scheduling.ts";
import { inTurn } from "../../os/process/turns.ts";
import { forEachLine } from "./output/lines.ts";

/** The program below a reaper. */
export interface Reaped {
  readonly pid: number;
  readonly end: Promise<ProcessEnd>;
  /** Resolves, no later than `end`, to whether the program is known to have left no descendant. */
  readonly leftNothing: Promise<boolean>;
}

/** Starts a reaper, which reports on its standard output. */
export async function startReaper(
  [launcher = "", ...args]: readonly string[],
  options: Deno.CommandOptions,
): Promise<Deno.ChildProcess> {
  // If the directory's file system hangs, the spawn would block the main thread.
  if (options.cwd !== undefined) await Deno.stat(options.cwd);
  return await inTurn(() => spawnLauncher(launcher, { ...options, args, stdout: "piped" }));
}

/**
 * Reads the reports of a reaper, and resolves when its program leads a process group. Resolves to
 * null if the reaper has exited without starting it.
 */
export async function programOf(reaper: Deno.ChildProcess): Promise<Reaped | null> {
  const reports = Array.from({ length: 3 }, () => Promise.withResolvers<number | null>());
  let count = 0;
  void forEachLine(reaper.stdout, (line) => reports[count++]?.resolve(Number(line)))
    .catch(() => {})
    .then(() => reports.forEach(({ resolve }) => resolve(null)));
  const pid = await reports[0]!.promise;
  if (pid === null) return null;
  const identity = identityOf(pid);
  const end = reports[2]!.promise.then((status) =>
    // A program outlives a reaper that was killed.
    status !== null ? endOfStatus(status) : identity === undefined ? null : endOf(identity)
  );
  return { pid, end, leftNothing: reports[1]!.promise.then((left) => left === 0) };
}

/** Whether a process is a reaper. A reaper is never signalled: it exits after its last descendant. */
export function isReaper(pid: number): boolean {
  try {
    return Deno.readTextFileSync(`/proc/${pid}/comm`) === "service-reaper\n";
  } catch {
    return false; // The process has exited.
  }
}
