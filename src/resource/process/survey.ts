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
  isRunnable,
  type ProcessIdentity,
  readFromProcess,
  statOf,
} from "../../os/process/process.ts";
import { spawnLauncher } from "../../os/process/scheduling.ts";
import { inTurn } from "../../os/process/turns.ts";

/** A process as it was during a survey. */
export interface Surveyed {
  readonly identity: ProcessIdentity;
  readonly parent: number;
  /** Its variables that begin with `BASCULE_`, as `NAME=value`. Only root sees those of other users. */
  readonly marks: string[];
}

const MARK_PREFIX = "BASCULE_";
/** A survey that has waited for one process for this many milliseconds is repeated without it. */
const BLOCKED_AFTER = 1_000;
/** The number of concurrent reads. The runtime has 32 threads for them, which the votes also need. */
const READERS = 8;

/**
 * Processes whose environment an earlier survey is still waiting for, as happens when they use a file
 * system that hangs. They are listed without marks, so a service is then found only through its reaper.
 */
const blocked = new Set<number>();

/** Lists all processes except the agent itself and kernel threads. */
export async function surveyProcesses(launcher: string | null): Promise<Surveyed[]> {
  const all = await (launcher === null ? readHere() : askLauncher(launcher).catch(readHere));
  return all.filter(({ identity }) => identity.pid !== Deno.pid);
}

async function askLauncher(launcher: string): Promise<Surveyed[]> {
  const skipped = [...blocked];
  const args = ["--survey", ...skipped.map(String)];
  const pipes = { stdin: "null", stdout: "piped", stderr: "null" } as const;
  const child = await inTurn(() => spawnLauncher(launcher, { args, clearEnv: true, ...pipes }));
  const result = await outputOrBlocker(child, skipped);
  if (typeof result === "number") {
    blocked.add(result);
    void child.status.catch(() => {}).then(() => blocked.delete(result));
    return await askLauncher(launcher);
  }
  if (!result.success) throw new Error("the survey is incomplete");
  return parseListing(new TextDecoder().decode(result.stdout));
}

/** Resolves to the output of a survey, or to the pid of a further process that blocks it. */
async function outputOrBlocker(
  child: Deno.ChildProcess,
  skipped: readonly number[],
): Promise<Deno.CommandOutput | number> {
  const blocker = Promise.withResolvers<number>();
  let last: number | null = null;
  const timer = setInterval(() => {
    const pid = awaitedBy(child.pid);
    if (pid !== null && pid === last && !skipped.includes(pid)) blocker.resolve(pid);
    last = pid;
  }, BLOCKED_AFTER);
  return await Promise.race([child.output(), blocker.promise]).finally(() => clearInterval(timer));
}

function awaitedBy(survey: number): number | null {
  try {
    const pid = /^\/proc\/(\d+)$/.exec(Deno.readLinkSync(`/proc/${survey}/cwd`))?.[1];
    return pid === undefined || isRunnable(survey) ? null : Number(pid);
  } catch {
    return null; // The survey has exited.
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
