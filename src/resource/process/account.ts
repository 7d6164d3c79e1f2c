/** Looks up the account that a process runs under. */

import { spawnOrdinary } from "../../os/process/scheduling.ts";
import { MissingPrerequisite } from "./prerequisite_watch.ts";
import { locateProgram } from "./program.ts";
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
  const local = parsePasswd(await Deno.readTextFile("/etc/passwd"), user);
  if (local !== undefined) return local;
  const named = parsePasswd(await ask("getent", "passwd", user), user);
  if (named !== undefined) return named;
  throw new MissingPrerequisite(
    `user ${user} does not exist. Create the user or change the user setting`,
  );
}

/**
 * Returns the command prefix that runs a program as this user with its supplementary groups, which
 * Deno cannot set. It is empty if the user has none, or if the agent is not root.
 */
export async function withGroups(user: string, { uid, gid }: Account): Promise<string[]> {
  if (Deno.uid() !== 0) return [];
  const groups = (await ask("id", "-G", "--", user)).match(/\d+/g) ?? [];
  if (groups.every((each) => Number(each) === gid)) return [];
  const setpriv = await locateProgram("setpriv", "/usr/bin:/bin").catch(() => {
    throw new Error(
      `user ${user} has supplementary groups, which requires setpriv. Install util-linux`,
    );
  });
  return [setpriv, `--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups.join(",")}`, "--"];
}

/**
 * Looks up a group's id in /etc/group, and then with `getent`. Rejects if the group does not exist.
 */
export async function findGroup(group: string): Promise<number> {
  const numberIn = (text: string) =>
    text.split("\n").map((line) => line.split(":")).find(([name]) => name === group)?.[2];
  const gid = numberIn(await Deno.readTextFile("/etc/group")) ??
    numberIn(await ask("getent", "group", group));
  if (gid !== undefined && /^\d+$/.test(gid)) return Number(gid);
  throw new MissingPrerequisite(
    `group ${group} does not exist. Create the group or change the group setting`,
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
