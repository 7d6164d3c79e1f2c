/** Selects the packages of the origin that another node needs to run its services. */
import type { Item } from "../../../../resource/comparison/inventory.ts";
import type { WantedPackage } from "../../blueprint.ts";
import type { PackageDatabase } from "./package_database.ts";

const NOT_FOR_RUNNING = /-(docs?|dev|devel|dbg|dbgsym|debuginfo|debugsource|tests?)$/;

/**
 * These are the compared packages, all others from their sources, such as dovecot-imapd, and those with
 * a file that the service uses, such as a module of Apache.
 *
 * @param owners the packages of the configuration files and of the loaded libraries, by path
 */
export async function wantedPackages(
  database: Pick<PackageDatabase, "installed"> | null,
  items: readonly Item[],
  owners: ReadonlyMap<string, string>,
): Promise<WantedPackage[]> {
  const installed = new Map((await database?.installed())?.map((each) => [each.name, each]));
  const compared = new Map(
    items.filter(({ kind }) => kind === "package").map(({ name, value }) => [name, value]),
  );
  const sources = new Set(compared.keys().map((name) => installed.get(name)?.source));
  const names = new Set([
    ...compared.keys(),
    ...installed.values().filter((it) => sources.has(it.source) && !NOT_FOR_RUNNING.test(it.name))
      .map(({ name }) => name),
    ...[...owners].filter(([path]) => path.startsWith("/etc/")).map(([, name]) => name),
  ]);
  // A library that these need anyway is left to the package manager, which can then remove it again.
  const implied = new Set(names);
  for (const name of implied) {
    for (const each of installed.get(name)?.depends ?? []) implied.add(each);
  }
  for (const name of owners.values()) if (!implied.has(name)) names.add(name);
  return [...names].flatMap((name) => installed.get(name) ?? []).map((
    { name, version, depends },
  ) => (
    { name, version, depends, ...compared.has(name) && { compared: compared.get(name)! } }
  ));
}
