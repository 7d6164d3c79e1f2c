/** Asks the kernel which files an account can read, by opening them as that account. */
import { findAccount, findGroup, groupsOf, withIds } from "../process/account.ts";
import type { Resolved } from "./file_view.ts";
import type { Query } from "./packages.ts";

/** A user, with the groups that its unit specifies. */
export interface Reader {
  readonly user: string;
  readonly group?: string | undefined;
  readonly furtherGroups?: readonly string[];
}

/** `test -r` would not do, because some shells derive its answer from the mode. */
const SCRIPT = `for path do
  case $path in */.) [ -e "$path" ];; *) true <"$path";; esac 2>&- && echo yes || echo no
done`;

/** The account under which a unit runs, from the lines of `systemctl show`. */
export function readerOfUnit(settings: readonly string[]): Reader | undefined {
  const value = (key: string) =>
    settings.find((line) => line.startsWith(`${key}=`))?.slice(key.length + 1) || undefined;
  const user = value("User");
  if (user === undefined || value("DynamicUser") === "yes") return undefined;
  return {
    user,
    group: value("Group"),
    furtherGroups: value("SupplementaryGroups")?.split(" ") ?? [],
  };
}

/**
 * Returns the files that the account cannot read, each with the path that blocks it. Rejects if the
 * account does not exist, or if this process cannot assume it.
 */
export async function blockedFiles(
  { user, group, furtherGroups = [] }: Reader,
  places: ReadonlyMap<string, Resolved>,
  query: Query,
): Promise<Map<string, string>> {
  const idOf = (name: string) => /^\d+$/.test(name) ? Number(name) : findGroup(name);
  const account = await findAccount(user);
  const gid = group === undefined ? account.gid : await idOf(group);
  const groups = (await groupsOf(user, account.gid)).filter((each) => each !== account.gid);
  for (const name of furtherGroups) groups.push(await idOf(name));
  const prefix = (await withIds(user, account.uid, gid, [gid, ...groups]))("/bin/sh")
    // The launcher is this process's executable, and not that of env(1).
    .map((word) => word.replace(/^\/proc\/self\//, `/proc/${Deno.pid}/`));
  const folders = new Set(places.values().flatMap(({ via }) => via));
  const paths = [...folders.values().map((folder) => `${folder}/.`), ...places.keys()];
  // The account could read the agent's environment from the child's.
  const answers = await query("env", "-i", ...prefix, "/bin/sh", "-c", SCRIPT, "sh", ...paths);
  if (answers.length !== paths.length) throw new Error("the shell has not tried every file");
  const refused = new Set(paths.filter((_, at) => answers[at] === "no"));
  return new Map(
    [...places].filter(([name]) => refused.has(name))
      .map(([name, { path, via }]) => [name, via.find((it) => refused.has(`${it}/.`)) ?? path]),
  );
}
