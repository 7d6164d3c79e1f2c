/** Extends a blueprint by the origin's version of the paths that an installation has created. */
import fs from "node:fs";
import { isWithin } from "../../../../os/disk/mount_table.ts";
import type { ServiceFile } from "../../../remote/messages.ts";
import { exists, idsOf } from "../../../remote/service_files.ts";
import type { Blueprint } from "../../blueprint.ts";
import type { PackageDatabase } from "./package_database.ts";
import { isInTrees } from "./program_trees.ts";

const isCreated = ({ addition }: Blueprint, path: string) =>
  addition?.roots.some((root) => isWithin(path, root)) === true;

/**
 * The files that this node is to have. Those of a program's directory arrive with that directory. The
 * plan could not name the addition, so it replaces nothing that the node had before, and needs no account.
 */
export async function wantedFiles(blueprint: Blueprint): Promise<ServiceFile[]> {
  const { files, addition, machine } = blueprint;
  const further: ServiceFile[] = [];
  const ownerless: string[] = [];
  for (const file of addition?.files ?? []) {
    if (exists(file.path) && !isCreated(blueprint, file.path)) continue;
    if (await idsOf(file).then(() => false, () => true)) ownerless.push(file.path);
    if (!ownerless.some((path) => isWithin(file.path, path))) further.push(file);
  }
  return [...files, ...further]
    .filter(({ path }) => !isInTrees(path, machine.trees));
}

/** The packaged files that the administrator of the origin has deleted, such as a cron job. */
export async function deletedOnOrigin(
  { addition, machine }: Blueprint,
  database: PackageDatabase | null,
): Promise<string[]> {
  const files = (addition?.absent ?? []).filter((it) => exists(it) && Deno.lstatSync(it).isFile);
  if (files.length === 0 || database === null) return [];
  // Another version of the package may never have had the file.
  const same = (await database.installed()).filter(({ name, version }) =>
    machine.packages.some((each) => each.name === name && each.version === version)
  ).map(({ name }) => name);
  return [...await database.ownersOf(files)].filter(([, name]) => same.includes(name))
    .map(([path]) => path);
}

/** Gives the directories that the installation has created the owners and modes of the origin's. */
export async function alignFolders(blueprint: Blueprint): Promise<void> {
  const { O_DIRECTORY, O_NOFOLLOW } = fs.constants;
  for (const folder of await wantedFiles(blueprint)) {
    const { path, base64, link, mode, acls } = folder;
    // With an ACL, the mode's bits for the group are its mask.
    if ((base64 ?? link ?? acls) !== undefined || !isCreated(blueprint, path)) continue;
    if (!exists(path) || !Deno.lstatSync(path).isDirectory) continue;
    const { uid, gid } = await idsOf(folder);
    const descriptor = fs.openSync(path, O_DIRECTORY | O_NOFOLLOW);
    try {
      fs.fchownSync(descriptor, uid, gid);
      fs.fchmodSync(descriptor, mode);
    } finally {
      fs.closeSync(descriptor);
    }
  }
}
