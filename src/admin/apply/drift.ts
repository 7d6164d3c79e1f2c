/** How a node differs from another one in a group's files and accounts, and the text that shows it. */
import { listed } from "../../base/format.ts";
import { shellLine } from "../../base/quote.ts";
import {
  ADMINISTRATIVE_GROUPS,
  isPerson,
  refusesLogins,
} from "../../resource/profile/residents.ts";
import type { AccountAdditions, WantedAccounts, WantedUser } from "./blueprint.ts";
import { describePreparation } from "./preparation_text.ts";

/** A file, or the account of a user, that the copy changes. */
export interface Change {
  readonly action: "create" | "replace" | "set-access" | "set-aside" | "set-password" | "run";
  readonly name: string;
  /** For `run`, the command that changes the account. */
  readonly command?: readonly string[];
  /** The receiver may have the later version, so only a person may decide. */
  readonly mayBeNewer: boolean;
  /** A restriction on the receiver has no date, so only a person may undo it. */
  readonly widensAccess?: boolean;
}

/** What the copy of a group would do on one node. */
export interface Drift {
  readonly additions: AccountAdditions;
  readonly changes: readonly Change[];
  /** The differences that the copy leaves. */
  readonly notes: readonly string[];
  readonly obstacles: readonly string[];
}

/** Whether there is an account, a membership or a first password to add. */
export function hasAdditions({ additions }: Drift): boolean {
  return Object.values(additions).flat().length > 0;
}

/**
 * Compares the passwords of existing users. shadow(5) records only the day of a change, and none for a
 * lock. An account without a password may be meant for SSH keys only, and gets none.
 *
 * @param shadow the rows of the receiver's /etc/shadow
 */
export function passwordChanges(
  users: readonly WantedUser[],
  shadow: readonly (readonly string[])[],
): Change[] {
  return users.flatMap(({ name, password, passwordDay = 0 }) => {
    const [, own = "", day] = shadow.find(([user]) => user === name) ?? [];
    if (password === undefined || own === password || !own.includes("$")) return [];
    const isOlder = Number(day) > 0 && Number(day) < passwordDay;
    const onlyLocks = password === `!${own}`;
    const mayBeNewer = !onlyLocks && (!isOlder || own.startsWith("!"));
    return { action: "set-password", name, mayBeNewer };
  });
}

/**
 * Copies what else keeps an existing person out, and the path of a replicated home. Any other shell
 * stays, because the origin's may not be installed. The receiver's administrators keep their groups,
 * and a script cannot lock them out.
 *
 * @param tables the rows of the receiver's files in /etc
 */
export function settingChanges(
  { users, governedGroups = [] }: WantedAccounts,
  tables: Readonly<Record<"passwd" | "shadow" | "group", readonly (readonly string[])[]>>,
  isReplicated: (path: string) => boolean,
): Change[] {
  return users.filter(({ id }) => isPerson(id)).flatMap((user) => {
    const { name, expires = "" } = user;
    const row = tables.passwd.find(([each]) => each === name);
    if (row === undefined) return [];
    const [, , , , , home = "", shell = ""] = row;
    const ownExpiry = tables.shadow.find(([each]) => each === name)?.[7] ?? expires;
    const groups = tables.group.filter((it) => it[3]?.split(",").includes(name)).map(([it]) => it!);
    const isAdministrator = groups.some((it) => ADMINISTRATIVE_GROUPS.includes(it));
    const changes: Change[] = [];
    const add = (command: string[], more: Partial<Change> = {}) =>
      changes.push({ action: "run", name, command, mayBeNewer: isAdministrator, ...more });
    if (ownExpiry !== expires) {
      const widensAccess = Number(expires || Infinity) > Number(ownExpiry || Infinity);
      add(["usermod", "-e", expires, name], { widensAccess });
    }
    if (refusesLogins(shell) !== refusesLogins(user.shell)) {
      add(["usermod", "-s", user.shell, name], { widensAccess: refusesLogins(shell) });
    }
    if (home !== user.home && isReplicated(user.home)) {
      add(["usermod", "-d", user.home, name], isReplicated(home) ? { mayBeNewer: true } : {});
    }
    for (const group of isAdministrator ? [] : groups) {
      const hasLeft = governedGroups.includes(group) && !user.furtherGroups.includes(group);
      if (hasLeft) add(["gpasswd", "-d", name, group]);
    }
    return changes;
  });
}

/** One line for each thing that the copy does on a node. */
export function driftLines(drift: Drift, origin: string): string[] {
  const accounts = hasAdditions(drift)
    ? [describePreparation({ action: "create-accounts", ...drift.additions })]
    : [];
  return [
    ...accounts,
    ...drift.changes.map((each) =>
      describeChange(each, origin) + (each.widensAccess ? "; this may give more users access" : "")
    ),
  ];
}

function describeChange(
  { action, name, mayBeNewer, command = [] }: Change,
  origin: string,
): string {
  switch (action) {
    case "create":
      return `create ${name}`;
    case "replace":
      return `replace ${name}${mayBeNewer ? `, which is NEWER than on ${origin}` : ""}`;
    case "set-access":
      return `change the owner, mode or ACL of ${name}`;
    case "set-aside":
      return `set aside ${name}, which ${origin} does not have`;
    case "run":
      return `change the account ${name}: ${shellLine(...command)}`;
    case "set-password":
      return `replace the password of ${name}` +
        (mayBeNewer ? `, which may be NEWER than on ${origin}` : "");
  }
}

/** Why the copy needs a terminal, given the nodes that may have later changes. */
export function newerRefusal(nodes: readonly string[], origin: string): string {
  return `nothing was changed, because the copy could undo later changes on ${listed(nodes)}. If ` +
    `${origin} is correct, run this command on a terminal, and confirm. Otherwise copy those files ` +
    `to ${origin} first`;
}
