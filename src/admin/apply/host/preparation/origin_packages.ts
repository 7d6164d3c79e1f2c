/** Selects the packages of the origin that another node needs to run its services. */
import type { Item } from "../../../../resource/comparison/inventory.ts";
import type { WantedPackage } from "../../blueprint.ts";
import type { PackageDatabase } from "./package_database.ts";

const NOT_FOR_RUNNING = /-(docs?|dev|devel|dbg|dbgsym|debuginfo|debugsource|tests?)$/;

/** A path that the settings of a service name, and the package that alone owns it. */
export interface NamedPath {
  readonly path: string;
  readonly owner: string;
  readonly isDirectory: boolean;
}

/**
 * These are the compared packages, all others from their sources, such as dovecot-imapd, and those with
 * a path that the service uses, such as a module or the document root of Apache.
 *
 * @param owners the packages of the configuration files and of the loaded libraries, by path
 */
export async function wantedPackages(
  database: Pick<PackageDatabase, "installed"> | null,
  items: readonly Item[],
  owners: ReadonlyMap<string, string>,
  named: readonly NamedPath[] = [],
): Promise<WantedPackage[]> {
  const installed = new Map((await database?.installed())?.map((each) => [each.name, each]));
  const compared = new Map(
    items.filter(({ kind }) => kind === "package").map(({ name, value }) => [name, value]),
  );
  const withSiblings = (names: readonly string[]) => {
    const sources = new Set(names.map((name) => installed.get(name)?.source));
    const siblings = installed.values()
      .filter(({ name, source }) => sources.has(source) && !NOT_FOR_RUNNING.test(name));
    return [...names, ...siblings.map(({ name }) => name)];
  };
  const names = new Set([
    ...withSiblings([...compared.keys()]),
    ...[...owners].filter(([path]) => path.startsWith("/etc/")).map(([, name]) => name),
  ]);
  // A library that these need anyway is left to the package manager, which can then remove it again.
  const implied = new Set(names);
  for (const name of implied) {
    for (const each of installed.get(name)?.depends ?? []) implied.add(each);
  }
  for (const name of owners.values()) if (!implied.has(name)) names.add(name);
  const wanted = (name: string, more: Partial<WantedPackage>) => {
    const { version, depends = [] } = installed.get(name) ?? {};
    return version === undefined ? [] : [{ name, version, depends, ...more }];
  };
  return [
    ...[...names].flatMap((name) =>
      wanted(name, compared.has(name) ? { compared: compared.get(name)! } : {})
    ),
    ...named.filter(({ owner }) => !implied.has(owner) && !names.has(owner))
      .flatMap(({ path, owner, isDirectory }) =>
        // The siblings add themes and plug-ins to an application. A single tool needs none.
        [...new Set(isDirectory ? withSiblings([owner]) : [owner])]
          .filter((name) => !names.has(name)).flatMap((name) => wanted(name, { neededFor: path }))
      ),
  ];
}
