/** Looks up the account that a process runs under. */

import { PUBLIC } from "../../base/causes.ts";
import { spawnOrdinary } from "../../os/process/scheduling.ts";
import { launcherProgram } from "./launcher.ts";
import { MissingPrerequisite } from "./prerequisite_watch.ts";
import { isLookupFailure, locateProgram } from "./program.ts";
import { runningTimeout } from "../../os/process/running_time.ts";

/** The details of a user account that are needed to start a child process. */
export interface Account {
  readonly uid: number;
  readonly gid: number;
  readonly home: string;
}

/**
 * Looks up a user name or id in /etc/passwd, and then with `getent`, which also queries directory
 * services. Rejects if the user does not exist.
 */
export async function findAccount(user: string): Promise<Account> {
  const local = parsePasswd(await tableIn("/etc/passwd"), user);
  if (local !== undefined) return local;
  const named = parsePasswd(await ask("getent", "passwd", user), user);
  if (named !== undefined) return named;
  throw new MissingPrerequisite(
    `user ${user} does not exist. Create the user or change the user setting`,
    PUBLIC,
  );
}

/**
 * Returns a function that gives the command prefix for running a file as this user with its
 * supplementary groups, which Deno cannot set. Returns null if the user has none, or if the agent
 * is not root.
 */
export async function withGroups(
  user: string,
  { uid, gid }: Account,
): Promise<((file: string) => string[]) | null> {
  if (Deno.uid() !== 0) return null;
  const groups = await groupsOf(user, gid);
  return groups.every((each) => each === gid) ? null : await withIds(user, uid, gid, groups);
}

/** The ids of all groups of a user whose primary group is `gid`. */
export async function groupsOf(user: string, gid: number): Promise<number[]> {
  const listed = (await ask("id", "-G", "--", user)).match(/\d+/g);
  return (listed ?? [gid, ...await localGroupsOf(user)]).map(Number);
}

/** Returns a function that gives the command prefix for running a file with exactly these ids. */
export async function withIds(
  user: string,
  uid: number,
  gid: number,
  groups: readonly number[],
): Promise<(file: string) => string[]> {
  const launcher = launcherProgram();
  if (launcher) return (file) => [launcher, "--as-user", [uid, gid, ...groups].join(" "), file];
  const setpriv = await locateProgram("setpriv", "/usr/bin:/bin").catch((error) => {
    if (!isLookupFailure(error)) throw error;
    throw new Error(
      `user ${user} has supplementary groups, which requires setpriv. Install util-linux`,
    );
  });
  return () => [setpriv, `--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups.join(",")}`, "--"];
}

/**
 * Looks up a group's id in /etc/group, and then with `getent`. Rejects if the group does not exist.
 */
export async function findGroup(group: string): Promise<number> {
  const numberIn = (text: string) =>
    text.split("\n").map((line) => line.split(":")).find(([name]) => name === group)?.[2];
  const gid = numberIn(await tableIn("/etc/group")) ??
    numberIn(await ask("getent", "group", group));
  if (gid !== undefined && /^\d+$/.test(gid)) return Number(gid);
  throw new MissingPrerequisite(
    `group ${group} does not exist. Create the group or change the group setting`,
    PUBLIC,
  );
}

/**
 * Whether an account may enter a directory, judged by the modes of that directory and its
 * ancestors.
 */
export function mayEnter(directory: string, { uid, gid }: Account): boolean {
  if (uid === 0) return true;
  const parts = directory.split("/").filter((part) => part !== "");
  return ["", ...parts].every((_, index) => {
    const { mode, uid: owner, gid: group } = Deno.statSync(`/${parts.slice(0, index).join("/")}`);
    const bit = owner === uid ? 0o100 : group === gid ? 0o010 : 0o001;
    return ((mode ?? 0) & bit) !== 0;
  });
}

/** Finds a user in text in the format of passwd(5), or returns undefined. */
export function parsePasswd(text: string, user: string): Account | undefined {
  for (const line of text.split("\n")) {
    const [name, , uid, gid, , home] = line.split(":");
    if (uid === undefined || gid === undefined || (name !== user && uid !== user)) continue;
    if (!/^\d+$/.test(uid) || !/^\d+$/.test(gid)) continue;
    return { uid: Number(uid), gid: Number(gid), home: home || "/" };
  }
  return undefined;
}

/** For machines without id(1), and for a numeric user, which BusyBox's id does not accept. */
async function localGroupsOf(user: string): Promise<string[]> {
  const rowsIn = async (path: string) =>
    (await tableIn(path)).split("\n").map((line) => line.split(":"));
  const name = (await rowsIn("/etc/passwd")).find(([, , uid]) => uid === user)?.[0] ?? user;
  return (await rowsIn("/etc/group"))
    .flatMap(([, , gid = "", members]) =>
      /^\d+$/.test(gid) && members?.split(",").includes(name) ? [gid] : []
    );
}

/** A minimal container has neither /etc/passwd nor /etc/group. */
function tableIn(path: string): Promise<string> {
  return Deno.readTextFile(path).catch((error) =>
    error instanceof Deno.errors.NotFound ? "" : Promise.reject(error)
  );
}

async function ask(program: string, ...args: string[]): Promise<string> {
  try {
    const { stdout } = await spawnOrdinary(program, {
      args,
      stdin: "null",
      stdout: "piped",
      stderr: "null",
      signal: runningTimeout(5_000),
    }).output();
    return new TextDecoder().decode(stdout);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return "";
    throw error;
  }
}
