/**
 * Finds the secrets in /etc that a service may read although none of its packages or settings names
 * them, such as the password database of a library. It changes nothing.
 */
import { statIfExists } from "../../os/disk/file_errors.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { isCommonFolder, isLocalFile, isMaintained } from "../../resource/comparison/exclusions.ts";
import type { FileView } from "../../resource/comparison/file_view.ts";
import { filesBelow } from "./contents.ts";
import { ownAccounts } from "./homes.ts";
import type { Service } from "./service.ts";

/** A file that not every user can read, and that the nodes would neither copy nor compare. */
export interface PrivateFile {
  readonly path: string;
  /** A clause, which is the same for the files of one account. */
  readonly why: string;
}

/** The files that belong to an account of the services, or to a group of such an account. */
export async function privateFilesOf(
  services: readonly Service[],
  view: FileView,
): Promise<PrivateFile[]> {
  const own = services.flatMap(ownAccounts);
  const groups = (await view.rows("group")).filter(([, , id, members = ""]) =>
    Number(id) > 0 &&
    own.some(({ name, gid }) => gid === Number(id) || members.split(",").includes(name))
  );
  const known = services.flatMap(foldersOfTemplate);
  for (const path of services.flatMap(({ files }) => files)) {
    known.push((await view.resolve(path)).path);
  }
  const found: PrivateFile[] = [];
  for (const path of own.length > 0 ? await filesBelow("/etc", view) : []) {
    if (isLocalFile(path, []) || isMaintained(path)) continue;
    const place = await view.resolve(path);
    const { info } = place;
    if (info === null || view.isPublic(place) || known.some((it) => isWithin(path, it))) continue;
    const user = own.find(({ uid }) => uid === info.uid)?.name;
    const group = groups.find(([, , id]) => Number(id) === info.gid && info.mode! & 0o040)?.[0];
    if (user) found.push({ path, why: `the services run as the owner ${user}` });
    else if (group) {
      found.push({ path, why: `the services have access through the group ${group}` });
    }
  }
  return found;
}

/**
 * The files in /etc that the administrator wants to stay local. Without an exception, another node would
 * get such a file if its installation creates the same path, or a directory above it.
 */
export function declinedFiles(files: readonly PrivateFile[], local: readonly string[]): string[] {
  const asked = files.map(({ path }) => path).filter((path) =>
    local.some((it) => isWithin(path, it))
  );
  const named = local.filter((path) => isWithin(path, "/etc") && statIfExists(path)?.isFile);
  return [...new Set([...asked, ...named])];
}

/** The other files in these directories belong to the other instances, which have the same account. */
function foldersOfTemplate({ name, packaged }: Service): string[] {
  return /@\w/.test(name)
    ? packaged.filter((path) => path.startsWith("/etc/") && !isCommonFolder(path))
    : [];
}
