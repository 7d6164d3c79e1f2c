/**
 * Summarizes what the origin has, and another node will still lack after its preparation. No rule can
 * tell whether a service needs any of it, so the administrator is shown the difference.
 */
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { hasErrorCode } from "../../../../base/errors.ts";
import { listed } from "../../../../base/format.ts";
import { isWithin } from "../../../../os/disk/mount_table.ts";
import {
  isMachineFile,
  isMaintained,
  matcherOf,
} from "../../../../resource/comparison/exclusions.ts";
import { shortDigest, treeOf } from "../../../../resource/comparison/trees.ts";
import type { ListedFile, OriginMachine, WantedPackage } from "../../blueprint.ts";
import { abridged, placeOf } from "../../preparation_text.ts";
import { entriesBelow, isSharedFolder } from "./created.ts";
import type { PackageDatabase } from "./package_database.ts";

const AREAS = ["/etc", "/opt", "/usr/local"];
const MAX_NAMED = 40;

/** The files of this machine. The directory of a program is one entry. */
export async function listFiles(mounts: readonly string[]): Promise<Map<string, string>> {
  const isShown = (path: string) =>
    !isMaintained(path) && !isMachineFile(path, []) &&
    !mounts.some((mount) => isWithin(path, mount));
  const found = new Map<string, string>();
  for (const area of AREAS) {
    const entries = entriesBelow(area, (path) => isShown(path) && treeOf(path) !== path);
    for (const [path, isDirectory] of entries) {
      if (!isShown(path) || isDirectory && treeOf(path) !== path) continue;
      const digest = isDirectory
        ? outlineOf(path)
        : await Deno.lstat(path).then((it) => shortDigest(path, it)).catch(digestOfUnreadable);
      if (digest !== null) found.set(path, digest);
    }
  }
  return found;
}

/** A file may vanish, or have a name that is not UTF-8. Any other one counts as a difference. */
function digestOfUnreadable(error: unknown): string | null {
  return hasErrorCode(error, "ENOENT", "ENOTDIR") ? null : `unreadable on ${Deno.hostname()}`;
}

/** A digest of the names in the upper two levels, or null if those are only empty directories. */
function outlineOf(tree: string): string | null {
  const names = [...entriesBelow(tree, (path) => dirname(path) === tree)]
    .filter(([path, isDirectory]) => !isDirectory || dirname(path) !== tree).map(([path]) => path);
  return names.length > 0
    ? createHash("sha256").update(names.sort().join("\0")).digest("hex")
    : null;
}

/** Lists the files of the origin with their packages. */
export async function listOriginFiles(
  mounts: readonly string[],
  database: PackageDatabase | null,
): Promise<ListedFile[]> {
  const files = await listFiles(mounts);
  const parentsOf = (path: string): string[] =>
    [...AREAS, "/"].includes(dirname(path)) || isSharedFolder(dirname(path))
      ? []
      : [dirname(path), ...parentsOf(dirname(path))];
  const all = new Set(files.keys().flatMap((path) => [path, ...parentsOf(path)]));
  const owners = await database?.ownersOf([...all]) ?? new Map<string, string>();
  return [...files].map(([path, digest]) => {
    const [owner] = [path, ...parentsOf(path)].flatMap((each) => owners.get(each) ?? []);
    return { path, digest, ...owner && { owner }, ...owners.has(path) && { isPackaged: true } };
  });
}

/** Leaves out the packages that others of the list bring along. */
export function leading(packages: readonly WantedPackage[]): string[] {
  const needed = new Set(packages.flatMap(({ depends }) => depends));
  const top = packages.filter(({ name }) => !needed.has(name));
  return (top.length > 0 ? top : packages).map(({ name }) => name).sort();
}

/** The state of the node that is prepared. */
export interface NodeListing {
  readonly files: ReadonlyMap<string, string>;
  readonly installed: readonly string[];
  /** The packages that are about to be installed. */
  readonly missing: readonly string[];
}

/** What will differ after the preparation. */
export interface Remainder {
  readonly packages: readonly string[];
  readonly places: readonly string[];
  /** The files that were added to the directories of the missing packages, and will be copied. */
  readonly expected: readonly string[];
}

const folderOf = (path: string) => AREAS.includes(dirname(path)) ? path : dirname(path);

/** A directory stands for its paths if they are more than `most`. */
function collapsed(
  paths: readonly string[],
  folder: (path: string) => string,
  most: number,
): string[] {
  return [...Map.groupBy(paths, folder)].flatMap(([name, all]) => all.length > most ? name : all);
}

/** It performs no I/O. `handled` are the paths that are copied, or that differ on purpose. */
export function remainderOf(
  { files, packages }: Pick<OriginMachine, "files" | "packages">,
  own: NodeListing,
  handled: readonly string[],
): Remainder {
  const isHandled = matcherOf(handled);
  const coming = new Set(own.missing);
  const depends = new Map(packages.map(({ name, depends }) => [name, depends]));
  for (const name of coming) for (const each of depends.get(name) ?? []) coming.add(each);
  const lacking = new Set(depends.keys()).difference(new Set(own.installed));
  const differing = files.filter(({ path, digest }) =>
    own.files.get(path) !== digest && !isHandled(path)
  );
  const others = packages.filter(({ name }) =>
    lacking.has(name) && !coming.has(name) && !isHandled(`package:${name}`)
  );
  // A package stands for its files.
  const unexplained = differing.filter(({ owner = "" }) => !lacking.has(owner));
  const paths = unexplained.map(({ path }) => path);
  return {
    packages: others.length > 0 ? leading(others) : [],
    places: collapsed(collapsed(paths, placeOf, 3), folderOf, 10).sort(),
    expected: differing.filter(({ owner = "", isPackaged }) =>
      !isPackaged && lacking.has(owner) && coming.has(owner)
    ).map(({ path }) => path),
  };
}

/** A remainder, and the nodes that it concerns. */
export interface Summary extends Remainder {
  readonly node: string;
  readonly origin: string;
  readonly groups: readonly string[];
  readonly isInstalling: boolean;
}

/** The lines for the administrator. */
export function remainderNotes(
  { packages, places, node, origin, groups, isInstalling }: Summary,
): string[] {
  const advice = (entry: string) =>
    `If the services need one of them, add ${entry} to the key compare of group ${listed(groups)}`;
  return [
    ...packages.length === 0 ? [] : [
      `${node} does not get these packages of ${origin}: ${abridged(packages, MAX_NAMED)}. ` +
      advice('"package:NAME"'),
    ],
    ...places.length === 0 ? [] : [
      `${node} does not get these paths of ${origin}, which it lacks or has with other content` +
      `${isInstalling ? ", unless the installation creates them" : ""}: ` +
      `${abridged(places, MAX_NAMED)}. ${advice("its path")}`,
    ],
  ];
}
