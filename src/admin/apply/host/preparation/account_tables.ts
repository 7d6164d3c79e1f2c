/** Reads the accounts of this machine, as the origin of a service or as a node that is prepared. */
import { matcherOf } from "../../../../resource/comparison/exclusions.ts";
import type { FileView } from "../../../../resource/comparison/file_view.ts";
import type { Query } from "../../../../resource/comparison/packages.ts";
import { ADMINISTRATIVE_GROUPS, isPerson } from "../../../../resource/profile/residents.ts";
import { statIfExists } from "../../../../os/disk/file_errors.ts";
import { dirname } from "node:path";
import type { AccountKind, WantedAccounts, WantedGroup, WantedUser } from "../../blueprint.ts";
import type { PresentAccounts } from "../../plan/accounts.ts";

/** An account that a service is known to use. */
export interface Need {
  readonly kind: AccountKind;
  readonly name: string;
  readonly isFixed: boolean;
}

/** The local entries of a table, divided into their fields. */
export async function rowsOf(table: "passwd" | "group" | "shadow"): Promise<string[][]> {
  const path = `/etc/${table}`;
  const text = statIfExists(path) === undefined ? "" : await Deno.readTextFile(path);
  return text.split("\n").filter((line) => /^[^#+:-][^:]*:/.test(line)).map((it) => it.split(":"));
}

const byName = (rows: string[][]) => new Map(rows.map((row) => [row[0]!, row]));
const membersOf = (row: readonly string[]) => row[3]?.split(",") ?? [];

/**
 * Describes the needed accounts and their groups. Those of a directory service are left out.
 *
 * @param hasLogins whether people log in with their accounts, even those who own no file yet
 * @param residents the users whose homes or mailboxes are replicated
 * @param except the key `compare_except`
 * @param owning the groups of the data and of the configuration files
 */
export async function wantedAccounts(
  needs: readonly Need[],
  { hasLogins, residents, except, owning }: {
    readonly hasLogins: boolean;
    readonly residents: readonly string[];
    readonly except: readonly string[];
    readonly owning: readonly string[];
  },
  view: FileView,
): Promise<WantedAccounts> {
  const [passwd, groupRows] = [await rowsOf("passwd"), await rowsOf("group")];
  const [shadow, isExcepted] = [byName(await rowsOf("shadow")), matcherOf(except)];
  const needsOf = (kind: AccountKind, name: string) =>
    needs.filter((each) => each.kind === kind && each.name === name);
  const isGoverned = (group: string) =>
    !ADMINISTRATIVE_GROUPS.includes(group) && !isExcepted(`group:${group}`);
  const users = passwd.flatMap(
    ([name = "", , uid, gid = "", comment = "", home = "", shell = ""]): WantedUser[] => {
      const [id, own] = [Number(uid), needsOf("user", name)];
      const logsIn = hasLogins && isPerson(id) || residents.includes(name);
      if (id === 0 || own.length === 0 && !logsIn || isExcepted(`user:${name}`)) return [];
      const [, password = "", day, , , , , expires] = shadow.get(name) ?? [];
      const info = view.isMounted(dirname(home)) || /^(\/var)?\/run\//.test(home)
        ? undefined
        : statIfExists(home);
      return [{
        ...{ name, id, comment, home, shell },
        isFixed: logsIn || own.some(({ isFixed }) => isFixed),
        group: groupRows.find((row) => row[2] === gid)?.[0] ?? gid,
        furtherGroups: groupRows.filter((row) => membersOf(row).includes(name)).map(([it]) => it!)
          .filter(isGoverned),
        ...info?.isDirectory && info.uid === id && { homeMode: info.mode! & 0o7777 },
        ...(hasLogins || logsIn) && password.includes("$") &&
          { password, passwordDay: Number(day) || 0 },
        ...expires && { expires },
      }];
    },
  );
  const groups = groupRows.flatMap(([name = "", , gid]): WantedGroup[] => {
    const own = isExcepted(`group:${name}`) ? [] : needsOf("group", name);
    const all = [...own, ...users.filter(({ group }) => group === name)];
    if (all.length === 0 && !users.some((user) => user.furtherGroups.includes(name))) return [];
    const isFixed = all.some(({ isFixed }) => isFixed);
    return [{ name, id: Number(gid), isFixed, ...owning.includes(name) && { ownsFiles: true } }];
  });
  const usedIds = [...passwd, ...groupRows].map(([, , id]) => Number(id));
  const governedGroups = groupRows.map(([name]) => name!).filter(isGoverned);
  return { users, groups, usedIds, governedGroups };
}

/** The local accounts, and those of a directory service that have a wanted name or id. */
export async function presentAccounts(
  wanted: WantedAccounts,
  query: Query,
  unfinished: readonly string[],
): Promise<PresentAccounts> {
  const read = async (table: "passwd" | "group", keys: readonly WantedGroup[]) => {
    const local = byName(await rowsOf(table));
    const unknown = keys.filter(({ name, id }) => local.get(name)?.[2] !== `${id}`)
      .flatMap(({ name, id }) => [name, `${id}`]);
    const lines = unknown.length > 0 ? await query("getent", table, ...unknown) : [];
    const all = new Map([...byName(lines.map((line) => line.split(":"))), ...local]);
    return [...all].map(([name, row]) => ({
      name,
      id: Number(row[2]),
      isLocal: local.has(name),
      row,
    }));
  };
  const shadow = byName(await rowsOf("shadow"));
  return {
    users: (await read("passwd", wanted.users)).map(({ row, ...user }) => ({
      ...user,
      gid: Number(row[3]),
      isUnfinished: unfinished.includes(user.name),
      lacksPassword: /^!!?$/.test(shadow.get(user.name)?.[1] ?? ""),
    })),
    groups: (await read("group", wanted.groups))
      .map(({ row, ...group }) => ({ ...group, members: membersOf(row) })),
  };
}
