/**
 * Divides the paths that one installation has created among the groups for which it was made. Their
 * packages are installed together, because only then can the package manager choose among alternatives.
 */
import { isWithin } from "../../../../os/disk/mount_table.ts";
import type { Blueprint } from "../../blueprint.ts";
import { amendedProfile } from "./created.ts";
import type { PackageDatabase } from "./package_database.ts";

type Needs = Pick<Blueprint, "group" | "roots" | "present" | "packages">;

/**
 * Returns the groups that use each path. The first kind of evidence that exists decides: the group's own
 * files and packages, the packages that those depend on, and the scripts of all these packages. A path
 * without evidence counts for every group, so that it is still copied and compared.
 *
 * @param entries everything in /etc
 */
export async function usersOfPaths(
  paths: readonly string[],
  entries: readonly string[],
  groups: readonly Needs[],
  database: Pick<PackageDatabase, "installed" | "ownersOf" | "scriptsOf">,
): Promise<Map<string, string[]>> {
  const everyGroup = groups.map(({ group }) => group);
  if (groups.length < 2) return new Map(paths.map((path) => [path, everyGroup]));
  const depends = new Map((await database.installed()).map(({ name, depends }) => [name, depends]));
  const needed = new Map(groups.map((each) => [each, withDependencies(each, depends)]));
  const created = entries.filter((entry) => paths.some((path) => isWithin(entry, path)));
  const owners = [...await database.ownersOf(created)];
  const scripts = new Map<string, string>();
  const writersOf = async (path: string) => {
    for (const name of new Set([...needed.values()].flat())) {
      if (!scripts.has(name)) scripts.set(name, await database.scriptsOf(name));
    }
    return [...scripts].filter(([, text]) => namesPath(text, path)).map(([name]) => name);
  };
  const needing = (names: readonly string[]) =>
    groups.filter((each) => needed.get(each)!.some((name) => names.includes(name)));
  const users = new Map<string, string[]>();
  for (const path of paths) {
    const packages = owners.filter(([entry]) => isWithin(entry, amendedProfile(path)))
      .map(([, name]) => name);
    let found = groups.filter((each) => usesDirectly(each, path, packages));
    if (found.length === 0) found = needing(packages);
    if (found.length === 0) found = needing(await writersOf(path));
    users.set(path, found.length > 0 ? found.map(({ group }) => group) : everyGroup);
  }
  return users;
}

function usesDirectly(needs: Needs, path: string, owners: readonly string[]): boolean {
  const named = [...needs.roots, ...needs.present];
  return named.some((each) => isWithin(each, path) || isWithin(path, each)) ||
    needs.packages.some(({ name }) => owners.includes(name));
}

function withDependencies(
  { packages }: Needs,
  depends: ReadonlyMap<string, readonly string[]>,
): string[] {
  const names = new Set(packages.map(({ name }) => name));
  for (const name of names) for (const each of depends.get(name) ?? []) names.add(each);
  return [...names].filter((name) => depends.has(name));
}

/** /etc/mailname does not name /etc/mail. */
function namesPath(text: string, path: string): boolean {
  return text.split(path).slice(1).some((rest) => !/^[\w.-]/.test(rest));
}
