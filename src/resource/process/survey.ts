/**
 * Lists the processes of the machine with their parents and their marks.
 *
 * A machine may have thousands of processes, so the launcher (src/native/survey.h) reads them at
 * ordinary priority. The agent reads them itself only if it has no launcher or cannot start it.
 *
 * @module
 */

import { bootId } from "../../os/clock.ts";
import {
  allPids,
  identityOf,
  isRunnable,
  isRunning,
  killProcess,
  type ProcessIdentity,
  readFromProcess,
  statOf,
} from "../../os/process/process.ts";
import { raiseChildPriority, spawnLauncher } from "../../os/process/scheduling.ts";
import { inTurn } from "../../os/process/turns.ts";

/** A process as it was during a survey. */
export interface Surveyed {
  readonly identity: ProcessIdentity;
  readonly parent: number;
  /**
   * The process's environment variables that begin with `BASCULE_`, as `NAME=value`. Only root can
   * read those of other users.
   */
  readonly marks: string[];
}

const MARK_PREFIX = "BASCULE_";
/** The interval at which a running survey is checked, in milliseconds. */
const CHECK_INTERVAL = 50;
/** After this many checks, a survey gets precedence over busy programs, because a stop waits for it. */
const STARVED_AFTER = 5;
/**
 * A survey that has waited for one process during this many checks is repeated without it. Further
 * processes get less time, because a file system that hangs may block dozens of them.
 */
const BLOCKED_AFTER = { first: 40, further: 2 } as const;
/** The number of concurrent reads. The runtime has 32 threads for them, which the votes also need. */
const READERS = 8;

/**
 * Earlier surveys, by the pid whose environment they are still waiting for, as happens when a file system
 * hangs. Such a process is listed without marks, so it is found only through its ancestors.
 */
const blocked = new Map<number, ProcessIdentity>();

/** Lists all processes except the agent itself and kernel threads. */
export async function surveyProcesses(launcher: string | null): Promise<Surveyed[]> {
  for (const [pid, survey] of blocked) {
    if (awaitedBy(survey) === pid) continue;
    blocked.delete(pid);
    killProcess(survey, "SIGKILL");
  }
  const all = await (launcher === null ? readHere() : askLauncher(launcher).catch(readHere));
  return all.filter(({ identity }) => identity.pid !== Deno.pid);
}

async function askLauncher(launcher: string): Promise<Surveyed[]> {
  for (let patience: number = BLOCKED_AFTER.first;; patience = BLOCKED_AFTER.further) {
    const args = ["--survey", ...blocked.keys().map(String)];
    const pipes = { stdin: "null", stdout: "piped", stderr: "null" } as const;
    const child = await inTurn(() => spawnLauncher(launcher, { args, clearEnv: true, ...pipes }));
    const identity = identityOf(child.pid);
    const output =
      await (identity ? outputUnlessBlocked(child, identity, patience) : child.output());
    if (output === null) continue;
    if (!output.success) throw new Error("the survey is incomplete");
    return parseListing(new TextDecoder().decode(output.stdout));
  }
}

/** Resolves to null after adding a process to `blocked`. */
async function outputUnlessBlocked(
  child: Deno.ChildProcess,
  survey: ProcessIdentity,
  patience: number,
): Promise<Deno.CommandOutput | null> {
  const abandoned = Promise.withResolvers<null>();
  let [checks, waits] = [0, 0];
  let last: Awaiting = null;
  const timer = setInterval(() => {
    const pid = awaitedBy(survey);
    if (++checks >= STARVED_AFTER && pid === "processor") raiseChildPriority(survey.pid);
    waits = pid === last ? waits + 1 : 0;
    last = pid;
    if (typeof pid !== "number" || waits < patience || blocked.has(pid)) return;
    blocked.set(pid, survey);
    abandoned.resolve(null);
  }, CHECK_INTERVAL);
  return await Promise.race([child.output(), abandoned.promise]).finally(() =>
    clearInterval(timer)
  );
}

/** What a survey is waiting for: a pid or a processor. Null means that this is unknown. */
type Awaiting = number | "processor" | null;

function awaitedBy(survey: ProcessIdentity): Awaiting {
  try {
    if (!isRunning(survey)) return null;
    if (isRunnable(survey.pid)) return "processor";
    const pid = /^\/proc\/(\d+)$/.exec(Deno.readLinkSync(`/proc/${survey.pid}/cwd`))?.[1];
    return pid === undefined ? null : Number(pid);
  } catch {
    return null; // The survey has just exited.
  }
}

function parseListing(listing: string): Surveyed[] {
  const all: Surveyed[] = [];
  for (const word of listing.split("\0").slice(0, -1)) {
    if (word.startsWith(MARK_PREFIX)) {
      all.at(-1)!.marks.push(word);
      continue;
    }
    const [pid, parent, startTime = ""] = word.split(" ");
    const identity = { pid: Number(pid), startTime, bootId: bootId() };
    all.push({ identity, parent: Number(parent), marks: [] });
  }
  return all;
}

async function readHere(): Promise<Surveyed[]> {
  const found = new Map<number, Surveyed | null>();
  // The second pass finds the child of a process that forked and exited during the first one.
  for (let pass = 0; pass < 2; pass++) {
    const pids = allPids().filter((pid) => !found.has(pid));
    // The results keep the order of the pids.
    for (const pid of pids) found.set(pid, null);
    const unread = pids.values();
    await Promise.all(Array.from({ length: READERS }, async () => {
      for (const pid of unread) found.set(pid, await readProcess(pid));
    }));
  }
  return [...found.values()].filter((each) => each !== null);
}

async function readProcess(pid: number): Promise<Surveyed | null> {
  // The identity comes first: if the pid is then reused, the marks go to a process that has exited.
  const stat = await inTurn(() => statOf(pid)).catch((error) => {
    // With the mount option hidepid, the processes of other users cannot be read.
    if (!(error instanceof Deno.errors.PermissionDenied)) throw error;
  });
  if (!stat || stat.isKernelThread) return null;
  const environment = blocked.has(pid) ? "" : await readFromProcess(pid, "environ");
  return {
    identity: { pid, startTime: stat.startTime, bootId: bootId() },
    parent: stat.parent,
    marks: environment.split("\0").filter((word) => word.startsWith(MARK_PREFIX)),
  };
}
