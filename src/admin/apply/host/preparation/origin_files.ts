/** Reads the files of the origin that another node is to receive. */
import { Buffer } from "node:buffer";
import { basename, dirname } from "node:path";
import { errorMessage } from "../../../../base/errors.ts";
import type { Config } from "../../../../config/types.ts";
import { isWithin } from "../../../../os/disk/mount_table.ts";
import {
  isLocalFile,
  isMachineFile,
  matcherOf,
} from "../../../../resource/comparison/exclusions.ts";
import { FileView } from "../../../../resource/comparison/file_view.ts";
import { FileCollection } from "../../../../resource/comparison/files.ts";
import type { Query } from "../../../../resource/comparison/packages.ts";
import { mountsOf } from "../../../../resource/comparison/subjects.ts";
import type { ServiceFile } from "../../../remote/messages.ts";
import { packServiceFiles } from "../../../remote/service_copy.ts";
import { exists } from "../../../remote/service_files.ts";
import type { Addition, AdditionRequest, ProgramTree } from "../../blueprint.ts";
import { openDatabase, type PackageDatabase } from "./package_database.ts";
import { isInTrees } from "./program_trees.ts";

const isInEtc = (path: string) => path.startsWith("/etc/");

/** The files of a copy, and what is missing from it. */
export interface Packed {
  readonly files: readonly ServiceFile[];
  /** The packages of the link targets outside /etc, which are installed instead of copied. */
  readonly targets: ReadonlyMap<string, string>;
  readonly problems: readonly string[];
}

/**
 * Adds the links to directories on the way, and the compiled form of each table.
 *
 * @param links those outside /etc that are copied even if a package has the same path
 * @param trees are copied as a whole. A file in them that cannot be packed is therefore no problem.
 */
export async function packFiles(
  { config, view, database }: { config: Config; view: FileView; database: PackageDatabase | null },
  paths: readonly string[],
  { links = [], folders = [], trees = [] }: {
    links?: readonly string[];
    folders?: readonly string[];
    trees?: readonly ProgramTree[];
  },
): Promise<Packed> {
  const onTheWay = new Set<string>();
  for (const path of paths) {
    for (let folder = dirname(path); isInEtc(folder); folder = dirname(folder)) {
      if (!view.isMounted(folder) && Deno.lstatSync(folder).isSymlink) onTheWay.add(folder);
    }
  }
  const isExcepted = matcherOf(config.groups.flatMap(({ compareExcept = [] }) => compareExcept));
  const tables = paths.filter(isInEtc).map((path) => `${path}.db`)
    .filter((path) => exists(path) && !isExcepted(path));
  const all = [...onTheWay, ...paths, ...tables];
  const refusals: [string, string][] = [];
  const packed = await packServiceFiles(config, all, {
    folders,
    listed: all.filter((path) => isLocalFile(path, [])),
    refused: (error, path) => refusals.push([path, error.message]),
  });
  const problems = [];
  for (const [path, problem] of refusals) {
    if (!isInTrees((await view.resolve(path)).path, trees)) problems.push(problem);
  }
  const outside = packed.filter(({ path, base64, link }) =>
    !isInEtc(path) && !links.includes(path) && (base64 ?? link) !== undefined
  );
  const targets = await database?.ownersOf(outside.map(({ path }) => path)) ?? new Map();
  return { files: packed.filter(({ path }) => !targets.has(path)), targets, problems };
}

/** Describes the paths that an installation has created on another node. It changes nothing. */
export async function describeAddition(
  config: Config,
  { group, created, room }: AdditionRequest,
  query: Query,
): Promise<Addition> {
  const { compareExcept = [] } = config.groups.find(({ name }) => name === group)!;
  const [view, isExcepted] = [new FileView(mountsOf(config)), matcherOf(compareExcept)];
  const wanted = created.filter((path) => !isExcepted(path) && !view.isMounted(path));
  const found = new Map<string, FileCollection>();
  const problems: string[] = [];
  for (const root of wanted.filter(exists)) {
    const isExcluded = (path: string) => isExcepted(path) || isLocalFile(path, [root]);
    const collection = new FileCollection(view, query, isExcluded);
    collection.readsBeyondRoots = false;
    collection.add(root);
    await collection.read(true).then(
      () => found.set(root, collection),
      (error) => problems.push(`${root} is not copied: ${errorMessage(error)}`),
    );
  }
  const all = [...found.values()];
  const present = [...new Set(all.flatMap(({ items }) => items).map(({ name }) => name))];
  const folders = all.flatMap(({ folders }) => folders).filter((it) => !isMachineFile(it, []));
  const place = { config, view, database: await openDatabase(query) };
  const packed = await packFiles(place, present, { folders });
  const except = unusedKeys(packed.files, created);
  const sizes = new Map([...found].map(([root, { items }]) => [root, items.length]));
  return {
    files: packed.files.filter(({ path }) => !except.includes(path)),
    roots: [...found.keys()],
    present,
    absent: wanted.filter((path) => !exists(path)),
    compared: { ...dividedByRoom(sizes, room), except, packages: [] },
    problems: [...problems, ...packed.problems],
  };
}

/** The private keys in the created directories that no file beside them names or links to. */
export function unusedKeys(files: readonly ServiceFile[], created: readonly string[]): string[] {
  const texts = new Map(files.map(({ path, base64 = "", link }) => [
    path,
    link ?? Buffer.from(base64, "base64").toString("latin1"),
  ]));
  const isKey = (text: string) => /^-----BEGIN [A-Z ]*PRIVATE KEY/m.test(text);
  const others = [...texts.values()].filter((text) => !isKey(text));
  return [...texts].filter(([path, text]) =>
    isKey(text) && created.some((root) => root !== path && isWithin(path, root)) &&
    !others.some((other) => other.includes(basename(path)))
  ).map(([path]) => path);
}

/**
 * An inventory has a limited number of items, so the largest directories get one digest each. A
 * compiled table is not compared, because equal sources give different bytes.
 */
export function dividedByRoom(
  sizes: ReadonlyMap<string, number>,
  room: number,
): { paths: string[]; trees: string[] } {
  const [paths, trees]: [string[], string[]] = [[], []];
  for (const [root, size] of [...sizes].sort(([, one], [, other]) => one - other)) {
    if (root.endsWith(".db")) continue;
    if ((room -= Math.max(size, 1)) >= 0) paths.push(root);
    else if (size > 1) trees.push(root);
  }
  return { paths, trees };
}
