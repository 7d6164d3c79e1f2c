/** Compares the configuration files of this node with the blueprints, and makes them equal. */
import { basename, dirname, join, resolve } from "node:path";
import { CommandError } from "../../../../base/exit.ts";
import { count, listed } from "../../../../base/format.ts";
import { isWithin, mountTable } from "../../../../os/disk/mount_table.ts";
import { copiedPaths } from "../../../../resource/comparison/copied.ts";
import { isLocalFile, matcherOf } from "../../../../resource/comparison/exclusions.ts";
import { FileView } from "../../../../resource/comparison/file_view.ts";
import { FileCollection } from "../../../../resource/comparison/files.ts";
import { mountsOf } from "../../../../resource/comparison/subjects.ts";
import { referencedFiles } from "../../../../resource/host/named_files.ts";
import { hasSystemd } from "../../../../resource/systemd/systemctl.ts";
import type { ServiceFile } from "../../../remote/messages.ts";
import { compareWithLocal, exists, ServiceFiles } from "../../../remote/service_files.ts";
import type { Blueprint, PreparationFacts } from "../../blueprint.ts";
import { replacedFolder } from "../../plan/preparation.ts";
import { abridged } from "../../preparation_text.ts";
import { shelterOf } from "../origin/aside.ts";
import { runProgram } from "../programs.ts";
import { alignFolders, deletedOnOrigin, wantedFiles } from "./addition.ts";
import { openDatabase } from "./package_database.ts";
import { installedFileTest, type Site } from "./package_work.ts";
import { type DifferingTree, differingTrees, installTree } from "./program_trees.ts";

/** How the files of this node differ from the blueprints. */
export interface FileFacts
  extends Pick<PreparationFacts, "differing" | "surplus" | "changedLocally"> {
  readonly files: readonly ServiceFile[];
  readonly trees: readonly DifferingTree[];
  /** The files that differ, and that the node keeps because it has generated its own. */
  readonly kept: readonly string[];
}

const isFolder = ({ base64, link }: ServiceFile) => base64 === undefined && link === undefined;

/** The local directories in whose place the origin has a symbolic link. */
function displacedFolders(files: readonly ServiceFile[]): string[] {
  return files.filter(({ path, link }) =>
    link !== undefined && exists(path) && Deno.lstatSync(path).isDirectory
  ).map(({ path }) => path);
}

/** Why such directories, and those of programs, cannot make way for the origin's. */
export async function displacementObstacles(
  { files, trees }: Pick<FileFacts, "files" | "trees">,
): Promise<string[]> {
  const mounts = (await mountTable()).map(({ path }) => path);
  const replaced = trees.map(({ path }) => path).filter(exists);
  return [...displacedFolders(files), ...replaced].flatMap((path) => {
    const change = replaced.includes(path) ? "be replaced" : "become a symbolic link";
    const problem = `${path} must ${change}, but`;
    if (mounts.some((it) => isWithin(it, path))) {
      return `${problem} a file system is mounted there. Unmount it`;
    }
    return exists(shelterOf(path)) ? `${problem} ${shelterOf(path)} is in the way. Rename it` : [];
  });
}

/** Changes nothing. */
export async function inspectFiles(site: Site): Promise<FileFacts> {
  const { config, blueprints, query } = site;
  const wanted = (await Promise.all(blueprints.map(wantedFiles))).flat();
  const files = [...new Map(wanted.map((it) => [it.path, it])).values()];
  const [differing, atRisk, widened]: [string[], string[], string[]] = [[], [], []];
  for (const file of files.filter((each) => !isFolder(each))) {
    const result = await compareWithLocal(file);
    if (result !== "same") differing.push(file.path);
    if (result !== "same" && await mayWidenAccess(file)) widened.push(file.path);
    else if (result === "other-content") atRisk.push(file.path);
  }
  const database = await openDatabase(query);
  const surplus = [];
  for (const blueprint of blueprints) {
    surplus.push(...await surplusFiles(site, blueprint, files));
    surplus.push(...await deletedOnOrigin(blueprint, database));
  }
  const isInstalled = installedFileTest(config);
  const doubtful = [...atRisk, ...surplus].filter((path) => !isInstalled(path));
  const regular = doubtful.filter((path) => Deno.lstatSync(path).isFile);
  const packaged = await database?.unchanged(regular) ?? [];
  const changed = [
    ...doubtful.filter((path) => !packaged.includes(path)),
    ...widened.filter((path) => !isInstalled(path)),
  ];
  // A machine keeps a file such as /etc/mailname, but a compiled table must follow its source.
  const compared = config.groups.flatMap(({ compare = [] }) => compare).concat(copiedPaths(config));
  const kept = changed.filter((path) => isLocalFile(path, compared));
  const trees = await differingTrees(config, blueprints);
  const own = trees.filter(({ isOwn }) => isOwn).map(({ path }) => path);
  return {
    ...{ files, trees, kept },
    differing: differing.filter((path) => !kept.includes(path) || path.endsWith(".db")),
    surplus: [...new Set(surplus)],
    changedLocally: [...new Set([...changed.filter((path) => !kept.includes(path)), ...own])],
  };
}

/** Whether the copy would add a permission to a local file, or change its owner or its ACL. */
export async function mayWidenAccess(file: ServiceFile): Promise<boolean> {
  if (file.base64 === undefined || !exists(file.path)) return false;
  const info = Deno.lstatSync(file.path);
  if (!info.isFile) return false;
  const [mode, base64] = [info.mode! & 0o777, Deno.readFileSync(file.path).toBase64()];
  return (file.mode & ~mode) !== 0 || await compareWithLocal({ ...file, mode, base64 }) !== "same";
}

/** A default site or module that was disabled on the origin would change the service, or break it. */
async function surplusFiles(
  { config, query }: Site,
  { group, addition, machine, ...blueprint }: Blueprint,
  files: readonly ServiceFile[],
): Promise<string[]> {
  const { compare = [], compareExcept = [] } = config.groups.find(({ name }) => name === group)!;
  const [view, isExcepted] = [new FileView(mountsOf(config)), matcherOf(compareExcept)];
  const replaced = [...displacedFolders(files), ...machine.trees.map(({ path }) => path)];
  const isSkipped = (path: string) =>
    isExcepted(path) || isLocalFile(path, compare) || replaced.some((it) => isWithin(path, it));
  const names = [];
  // A collection has a limited number of files.
  for (const some of [blueprint.roots, ...addition?.roots.map((root) => [root]) ?? []]) {
    const found = new FileCollection(view, query, isSkipped);
    for (const root of some) found.add(root);
    await found.read(false);
    names.push(...found.items.map(({ name }) => name));
  }
  const roots = [...blueprint.roots, ...addition?.roots ?? []];
  const kept = new Set([
    ...blueprint.present,
    ...addition?.present ?? [],
    ...[...files, ...referencedFiles(config)].map(({ path }) => path),
    resolve(config.cluster.keyFile),
  ]);
  const surplus = [];
  for (const name of names.filter((each) => !kept.has(each))) {
    const path = join((await view.resolve(dirname(name))).path, basename(name));
    const isSettings = /^(\/usr\/local)?\/etc\//.test(path) ||
      compare.some((it) => isWithin(path, it));
    const isCompared = roots.some((root) => isWithin(path, root));
    if (isSettings && isCompared && !kept.has(path)) surplus.push(path);
  }
  return surplus;
}

/** @param overwrites the locally changed files that the administrator has given up */
export async function copyFiles(
  site: Site,
  overwrites: readonly string[],
  say: (line: string) => void,
): Promise<void> {
  const { config } = site;
  const facts = await inspectFiles(site);
  const unasked = facts.changedLocally.filter((path) => !overwrites.includes(path));
  if (unasked.length > 0) {
    throw new CommandError(`${abridged(unasked)} changed after the plan was made`);
  }
  for (const tree of facts.trees) {
    const aside = await installTree(config, tree);
    say(`copied ${tree.path}${aside ? `, and moved the previous directory to ${aside}` : ""}`);
  }
  await replaceFiles(site, facts, say);
  for (const blueprint of site.blueprints) await alignFolders(blueprint);
}

/**
 * Writes the differing files, and sets the surplus ones aside.
 *
 * @param saved further files that are kept with the previous ones, because they are about to change
 */
export async function replaceFiles(
  { config }: Site,
  { files, differing, surplus }: Pick<FileFacts, "files" | "differing" | "surplus">,
  say: (line: string) => void,
  saved: readonly string[] = [],
): Promise<void> {
  // The folder for the previous files is private, and its parent must not inherit that.
  Deno.mkdirSync(dirname(config.file), { recursive: true });
  const replaced = differing.filter(exists).length;
  const displaced = displacedFolders(files).filter((path) => differing.includes(path));
  const copy = new ServiceFiles(shelterOf);
  try {
    await copy.stage({
      files: files.filter((file) => isFolder(file) || differing.includes(file.path))
        // Postfix warns about a table that is older than its source, which may just have been installed.
        .map((file) => file.path.endsWith(".db") ? { ...file, modified: Date.now() } : file),
      mounts: mountsOf(config),
      configFile: resolve(config.file),
    });
    await copy.replace();
    for (const path of surplus) copy.setAside(path);
    for (const path of saved) copy.keep(path);
  } finally {
    copy.close();
  }
  // A generator may read the configuration, as that of Postfix does.
  if (hasSystemd()) await runProgram("systemctl", "daemon-reload");
  say(`created ${count(differing.length - replaced, "file")}, and replaced ${replaced}`);
  for (const line of copy.loaded) say(line);
  for (const path of displaced) {
    say(`moved the directory ${path} to ${shelterOf(path)}`);
  }
  if (surplus.length > 0) say(`moved ${listed(surplus)} to ${replacedFolder(config)}`);
}
