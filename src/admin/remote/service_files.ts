/**
 * The receiving end of `bascule config copy`. Unlike the cluster's own files, these may be in a
 * directory that a service owns and reads as a whole. A link is therefore replaced and not followed,
 * and the previous files are kept elsewhere.
 */
import { Buffer } from "node:buffer";
import fs from "node:fs";
import { basename, dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { CommandError } from "../../base/exit.ts";
import { syncFolderOf } from "../../os/disk/durable_file.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";
import { shellLine } from "../../base/quote.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import { FileView } from "../../resource/comparison/file_view.ts";
import { findAccount, findGroup } from "../../resource/process/account.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";
import type { ServiceFile, ServiceParcel } from "./messages.ts";
import { siblingPath } from "../../os/disk/sibling_path.ts";
import { loadProfiles } from "./security_profiles.ts";
import {
  type Attributes,
  readAttributes,
  unpackAttributes,
  writeAttributes,
} from "./service_attributes.ts";

/** The sender waits 60 s for a reply. */
const RELOAD_TIMEOUT_MS = 45_000;
/** The end of the line about a file that the copy has not touched. */
export const ALREADY_SAME = " is already the same";

/** A file or a link, with the ids of this machine. */
interface Local extends Pick<ServiceFile, "base64" | "link" | "mode" | "modified"> {
  readonly uid: number;
  readonly gid: number;
  readonly attributes: Attributes;
}

/** The files of one copy. */
export class ServiceFiles {
  /** Those of the lines of {@link replace} that concern security profiles. */
  loaded: readonly string[] = [];
  readonly #staged: string[] = [];
  readonly #newFolders: string[] = [];
  readonly #unchanged: string[] = [];
  /** The directories that links replace, with their new paths. */
  readonly #displaced = new Map<string, string>();
  readonly #shelterOf: ((path: string) => string) | undefined;
  #keptIn = "";

  /** With `shelterOf`, a link may replace a directory, which is renamed because it may be large. */
  constructor(shelterOf?: (path: string) => string) {
    this.#shelterOf = shelterOf;
  }

  /** Writes temporary files. Returns the paths whose present content is newer. */
  async stage({ files, mounts, configFile, folders = [] }: ServiceParcel): Promise<string[]> {
    const exposures = files.filter(({ path }) => folders.includes(path))
      .flatMap((each) => exposureOf(each) ?? []);
    if (exposures.length > 0) throw new CommandError(exposures.join("\n"));
    this.#keptIn = join(dirname(configFile), "replaced", new Date().toISOString());
    const newer: string[] = [];
    for (const file of files) {
      try {
        if (await this.#stageOne(file, new FileView(mounts))) newer.push(file.path);
      } catch (error) {
        throw new CommandError(`${file.path} cannot be written: ${reasonOf(error)}`);
      }
    }
    return newer;
  }

  /** Saves all previous files, and then renames the new ones. Returns a line about each. */
  async replace(): Promise<string[]> {
    const lines = this.#staged.map((path) => {
      if (!exists(path) || this.#displaced.has(path)) return `created ${path}`;
      return `replaced ${path}, and kept the previous file as ${this.keep(path)}`;
    });
    for (const folder of this.#newFolders.splice(0)) syncFolderOf(folder);
    for (const path of this.#staged) {
      if (this.#displaced.has(path)) Deno.renameSync(path, this.#displaced.get(path)!);
      Deno.renameSync(siblingPath(path, "new"), path);
      syncFolderOf(path);
    }
    if (this.#staged.some((path) => path.includes("/systemd/system")) && hasSystemd()) {
      const { outcome } = await runToEnd(["systemctl", "daemon-reload"], RELOAD_TIMEOUT_MS);
      if (outcome !== "succeeded") lines.push('"systemctl daemon-reload" failed. Run it again');
    }
    lines.push(...this.loaded = await loadProfiles(this.#staged));
    return [...lines, ...this.#unchanged.map((path) => path + ALREADY_SAME)];
  }

  /** Moves a file or a link to the previous files of this copy, which must have been staged. */
  setAside(path: string): void {
    this.keep(path);
    Deno.removeSync(path);
    syncFolderOf(path);
  }

  /** Removes whatever has not been put in place. */
  close(): void {
    for (const path of this.#staged.splice(0)) removeDraft(path);
    for (const folder of this.#newFolders.splice(0)) Deno.removeSync(folder);
  }

  /** Adds a file to the previous files of this copy, which must have been staged. Returns its new path. */
  keep(path: string): string {
    const kept = join(this.#keptIn, path);
    Deno.mkdirSync(dirname(kept), { recursive: true, mode: 0o700 });
    write(kept, read(path)!);
    for (let each = kept; each.startsWith(dirname(this.#keptIn)); each = dirname(each)) {
      syncFolderOf(each);
    }
    return kept;
  }

  async #stageOne(file: ServiceFile, view: FileView): Promise<boolean> {
    const path = join((await view.resolve(dirname(file.path))).path, basename(file.path));
    if (view.isMounted(path)) throw new Error("it is on the mount of a group");
    const isFolder = file.base64 === undefined && file.link === undefined;
    if (isFolder && exists(path)) return false;
    if (this.#shelterOf && file.link && exists(path) && Deno.lstatSync(path).isDirectory) {
      this.#displaced.set(path, this.#shelterOf(path));
    }
    const former = this.#displaced.has(path) ? undefined : read(path);
    const attributes = file.link === undefined
      ? await unpackAttributes(file, former?.attributes)
      : {};
    const next = { ...file, ...await idsOf(file), attributes };
    if (isFolder) {
      Deno.mkdirSync(path, { mode: 0o700 });
      this.#newFolders.unshift(path);
      finish(fs.openSync(path, fs.constants.O_DIRECTORY | fs.constants.O_NOFOLLOW), next);
      return false;
    }
    const isSame = (...keys: (keyof Local)[]) => keys.every((key) => former?.[key] === next[key]);
    if (
      isSame("base64", "link", "mode", "uid", "gid") &&
      isDeepStrictEqual(former?.attributes, attributes)
    ) {
      this.#unchanged.push(path);
      return false;
    }
    removeDraft(path);
    this.#staged.push(path);
    write(siblingPath(path, "new"), next);
    return former !== undefined && former.modified > next.modified && !isSame("base64", "link");
  }
}

/** An existing directory keeps its mode, which may be the only protection of the files that it receives. */
export function exposureOf({ path, mode, base64, link }: ServiceFile): string | undefined {
  if ((base64 ?? link) !== undefined || mode & 0o001) return undefined;
  const own = statIfExists(path);
  if (!own?.isDirectory || !(own.mode! & 0o001)) return undefined;
  return `every user can enter ${path}, which is private on the sender. Give it the same owner, ` +
    `and run "${shellLine("chmod", mode.toString(8), path)}"`;
}

/** How the local file or link differs from one that was received. It changes nothing. */
export async function compareWithLocal(
  file: ServiceFile,
): Promise<"same" | "missing" | "other-content" | "other-access"> {
  if (!exists(file.path)) return "missing";
  if (Deno.lstatSync(file.path).isDirectory) return "other-content";
  const own = read(file.path)!;
  if (own.base64 !== file.base64 || own.link !== file.link) return "other-content";
  // An owner may not have been created yet.
  const ids = await idsOf(file).catch(() => undefined);
  const attributes = file.link === undefined
    ? await unpackAttributes(file, own.attributes).catch(() => undefined)
    : {};
  const isSame = own.mode === file.mode && own.uid === ids?.uid && own.gid === ids.gid &&
    isDeepStrictEqual(own.attributes, attributes);
  return isSame ? "same" : "other-access";
}

/** Owners are copied by name, because the ids of system accounts often differ between machines. */
export async function idsOf({ user, group }: ServiceFile): Promise<Record<"uid" | "gid", number>> {
  try {
    return {
      uid: typeof user === "number" ? user : (await findAccount(user)).uid,
      gid: typeof group === "number" ? group : await findGroup(group),
    };
  } catch (cause) {
    throw new Error(`its owner ${user} or its group ${group} does not exist`, { cause });
  }
}

/** Whether a path exists. A link does, even if its target does not. */
export function exists(path: string): boolean {
  return fs.lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}

function removeDraft(path: string): void {
  if (exists(siblingPath(path, "new"))) Deno.removeSync(siblingPath(path, "new"));
}

function read(path: string): Local | undefined {
  if (!exists(path)) return undefined;
  const { isFile, isSymlink, uid, gid, mode, mtime } = Deno.lstatSync(path);
  if (!isFile && !isSymlink) throw new Error("it is not a regular file. Move it away");
  const content = isFile
    ? { base64: Deno.readFileSync(path).toBase64() }
    : { link: Deno.readLinkSync(path) };
  const attributes = isFile ? readAttributes(path) : {};
  return {
    ...content,
    attributes,
    uid: uid!,
    gid: gid!,
    mode: mode! & 0o777,
    modified: Number(mtime),
  };
}

function write(path: string, file: Local): void {
  if (file.link === undefined) return finish(fs.openSync(path, "wx", 0o600), file);
  Deno.symlinkSync(file.link, path);
  fs.lchownSync(path, file.uid, file.gid);
}

/** Works on the descriptor, because the owner of the directory could replace the path by a link. */
function finish(descriptor: number, file: Local): void {
  const { base64, uid, gid, mode, modified, attributes } = file;
  try {
    if (base64) fs.writeFileSync(descriptor, Buffer.from(base64, "base64"));
    fs.fchownSync(descriptor, uid, gid);
    // The mode's bits for the group are the ACL's mask. Without the ACL, they would open the file.
    writeAttributes(descriptor, attributes);
    fs.fchmodSync(descriptor, mode);
    fs.futimesSync(descriptor, new Date(), new Date(modified));
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}
