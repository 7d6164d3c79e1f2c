/** Replaces several files on one machine together, and can restore them until the commit. */
import { Buffer } from "node:buffer";
import { basename, dirname, join } from "node:path";
import { syncFolderOf, writeNewFile } from "../../os/disk/durable_file.ts";
import { siblingPath } from "../../os/disk/sibling_path.ts";
import { tryMakePrivate } from "../../os/disk/private_file.ts";
import { CommandError } from "../../base/exit.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";
import { witnessAccess, witnessIds } from "../../config/secrets/witness_account.ts";
import { ifExists, readTextOrEmpty } from "../../os/best_effort.ts";
import { lockHolders } from "../../os/process/lock_holders.ts";
import type { FileTransfer } from "./messages.ts";

const APPLYING = '"bascule apply" is running';
const COPYING = "another copy is in progress";
const EITHER = `${COPYING}, or ${APPLYING}`;

interface Entry {
  /** The path with symbolic links resolved, so that the links themselves are not replaced. */
  readonly realPath: string;
  readonly kind: FileTransfer["kind"];
  readonly existed: boolean;
  isReplaced: boolean;
}

/**
 * Locks the directory of a file against other copies until the returned handle is closed. Throws if
 * another copy is in progress.
 */
export function lockFolderOf(file: string): Deno.FsFile {
  const folder = Deno.openSync(dirname(file));
  if (folder.tryLockSync(true)) return folder;
  const [pid] = lockHolders(folder.statSync().ino);
  folder.close();
  const reason = pid === undefined ? EITHER : describeHolder(pid);
  throw new CommandError(`${file} is locked, because ${reason}. The lock ends with that command`);
}

/** The process itself is asked, so that no record can outlive it. */
function describeHolder(pid: number): string {
  const [words = [], variables = []] = ["cmdline", "environ"]
    .map((name) => readTextOrEmpty(`/proc/${pid}/${name}`).split("\0"));
  const valueOf = (name: string) =>
    variables.find((it) => it.startsWith(`${name}=`))?.slice(name.length + 1);
  const author = valueOf("BASCULE_AUTHOR") ?? valueOf("SUDO_USER");
  const client = valueOf("SSH_CONNECTION")?.split(" ")[0];
  const origin = [author && `by ${author}`, client && `from ${client}`].filter(Boolean).join(" ");
  const details = [...origin ? [`started ${origin}`] : [], `process ${pid} on ${Deno.hostname()}`];
  if (words.includes("session")) return `${APPLYING} (${details.join(", ")})`;
  // A script may take the lock with flock(1) on behalf of either command.
  const reason = words.includes("config") ? COPYING : EITHER;
  return `${reason} (${[...details, `program ${basename(words[0] ?? "")}`].join(", ")})`;
}

/**
 * A set of files that are replaced together. Only `stage` needs disk space. The later steps only
 * rename files, so a partly written file is never visible.
 */
export class Replacement {
  readonly #entries: Entry[] = [];
  readonly #newFolders: string[] = [];

  /** Creates the directory of a file, including any missing parents. */
  makeFolder({ path, folderMode }: Pick<FileTransfer, "path" | "folderMode">): void {
    const folder = dirname(path);
    if (statIfExists(folder) !== undefined) return;
    this.makeFolder({ path: folder, folderMode: 0o755 });
    withWriteErrors(folder, () => Deno.mkdirSync(folder, { mode: folderMode }));
    this.#newFolders.unshift(folder);
    Deno.chmodSync(folder, folderMode);
  }

  /**
   * Writes a temporary file next to the destination, and returns its path. Returns undefined if the
   * destination is already identical.
   */
  stage(parcel: FileTransfer): string | undefined {
    const { path, kind, owner } = parcel;
    this.makeFolder(parcel);
    return withWriteErrors(path, () => {
      const bytes = Buffer.from(parcel.base64, "base64");
      const former = ifExists(() => Deno.statSync(path));
      if (former?.isFile === false) {
        throw new CommandError(`${path} is not a regular file. Move it away`);
      }
      const gid = former && groupOf(parcel, former);
      const allowed = (kind === "configuration" ? 0o600 : parcel.mode) | witnessAccess(gid);
      // Never widen the permissions of an existing file that may contain secrets.
      const mode = kind === "script" ? parcel.mode : (former?.mode ?? allowed) & allowed;
      if (former && (former.mode! & 0o777) === mode && bytes.equals(Deno.readFileSync(path))) {
        return undefined;
      }
      const realPath = realPathOf(path);
      const staged = siblingPath(realPath, "new");
      if (this.#entries.some((entry) => entry.realPath === realPath)) {
        if (bytes.equals(Deno.readFileSync(staged))) return staged;
        throw new CommandError(
          `${path} and another copied file both resolve to ${realPath}. Remove the symbolic link`,
        );
      }
      removeDrafts(realPath);
      this.#entries.push({ realPath, kind, existed: former !== undefined, isReplaced: false });
      writeNewFile(staged, bytes, 0o600);
      if (Deno.uid() === 0 && owner !== undefined) changeOwner(owner, staged, path);
      else if (Deno.uid() === 0 && former) Deno.chownSync(staged, userOf(parcel, former), gid!);
      Deno.chmodSync(staged, mode);
      if (former) Deno.linkSync(realPath, siblingPath(realPath, "undo"));
      return staged;
    });
  }

  /** The temporary file of a path that has been staged. */
  draftOf(path: string): string {
    return siblingPath(realPathOf(path), "new");
  }

  /**
   * Durably renames the staged files to their destinations, in the order in which they were staged.
   */
  replace(): void {
    for (const entry of this.#entries) {
      withWriteErrors(entry.realPath, () => {
        Deno.renameSync(siblingPath(entry.realPath, "new"), entry.realPath);
        entry.isReplaced = true;
        syncFolderOf(entry.realPath);
      });
    }
    for (const folder of this.#newFolders) syncFolderOf(folder);
  }

  /** Commits the replacement. The previous files are kept as hidden backups. */
  commit(): void {
    this.#newFolders.length = 0;
    for (const { realPath, kind, existed } of this.#entries.splice(0)) {
      if (!existed) continue;
      const backup = siblingPath(realPath, "old");
      Deno.renameSync(siblingPath(realPath, "undo"), backup);
      if (kind === "configuration") tryMakePrivate(backup);
    }
  }

  /**
   * Commits the replacement, and deletes the backups of the files, including those of earlier
   * copies.
   */
  commitWithoutBackup(): void {
    const replaced = this.#entries.filter(({ existed }) => existed);
    this.commit();
    for (const { realPath } of replaced) Deno.removeSync(siblingPath(realPath, "old"));
  }

  /** Restores the previous state, unless the replacement has been committed. */
  undo(): void {
    for (const { realPath, existed, isReplaced } of this.#entries.splice(0).reverse()) {
      if (isReplaced) {
        if (existed) Deno.renameSync(siblingPath(realPath, "undo"), realPath);
        else Deno.removeSync(realPath);
        syncFolderOf(realPath);
      }
      removeDrafts(realPath);
    }
    for (const folder of this.#newFolders.splice(0)) Deno.removeSync(folder);
  }
}

/** A confined witness may have read a file of root only because every user could read it. */
function groupOf({ path, kind }: FileTransfer, former: Deno.FileInfo): number | null {
  const { gid } = Deno.statSync(dirname(path));
  return kind === "configuration" && gid === witnessIds()?.gid ? gid : former.gid;
}

/** An agent in a container owns the directory, and may have read root's file as any user could. */
function userOf({ path, kind }: FileTransfer, former: Deno.FileInfo): number | null {
  const wasPublic = kind === "configuration" && former.uid === 0 && (former.mode! & 0o004) !== 0;
  return wasPublic ? Deno.statSync(dirname(path)).uid : former.uid;
}

function realPathOf(path: string): string {
  if (statIfExists(path) !== undefined) return Deno.realPathSync(path);
  return join(Deno.realPathSync(dirname(path)), basename(path));
}

function removeDrafts(realPath: string): void {
  for (const path of [siblingPath(realPath, "new"), siblingPath(realPath, "undo")]) {
    if (statIfExists(path) !== undefined) Deno.removeSync(path);
  }
}

function changeOwner(owner: string, staged: string, path: string): void {
  if (new Deno.Command("chown", { args: ["--", owner, staged] }).outputSync().success) return;
  throw new CommandError(
    `${path} cannot be given the owner ${owner}. Create that user and group, or make root the owner of the original`,
  );
}

function withWriteErrors<T>(path: string, change: () => T): T {
  try {
    return change();
  } catch (error) {
    if (error instanceof CommandError) throw error;
    const isDenied = error instanceof Deno.errors.PermissionDenied && Deno.uid() !== 0;
    const fix = isDenied ? "Log in as root, or add --sudo" : "Fix the problem on that node";
    throw new CommandError(`${path} cannot be written: ${reasonOf(error)}. ${fix}`);
  }
}
