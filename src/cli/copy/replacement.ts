/** Replaces several files on one machine together, and can restore them until the commit. */
import { Buffer } from "node:buffer";
import { basename, dirname, join } from "node:path";
import { CommandError } from "../base/exit.ts";
import { reasonOf, statIfThere, writeNewFile } from "../base/new_file.ts";
import type { Parcel } from "./orders.ts";
import { syncFolderOf } from "../../config/secrets/folder_sync.ts";

interface Entry {
  /** Behind symbolic links, which stay. */
  readonly place: string;
  readonly existed: boolean;
  isReplaced: boolean;
}

/** Keeps other copies away from a configuration until it is closed; throws if one is under way. */
export function lockFolderOf(file: string): Deno.FsFile {
  const folder = Deno.openSync(dirname(file));
  if (folder.tryLockSync(true)) return folder;
  folder.close();
  throw new CommandError(`${file}: another copy is in progress. Try again when it has finished`);
}

/** All that takes room is done by `stage`; after it names only change, and no file is ever there in part. */
export class Replacement {
  readonly #entries: Entry[] = [];
  readonly #newFolders: string[] = [];

  /** Makes the directory that a file goes to. */
  makeFolder({ path, folderMode }: Pick<Parcel, "path" | "folderMode">): void {
    const folder = dirname(path);
    if (statIfThere(folder) !== undefined) return;
    this.makeFolder({ path: folder, folderMode: 0o755 });
    changing(folder, () => Deno.mkdirSync(folder, { mode: folderMode }));
    this.#newFolders.unshift(folder);
    Deno.chmodSync(folder, folderMode);
  }

  /** Writes a file beside its place. Gives where; undefined: the same is there already. */
  stage(parcel: Parcel): string | undefined {
    const { path, kind, owner } = parcel;
    this.makeFolder(parcel);
    return changing(path, () => {
      const bytes = Buffer.from(parcel.base64, "base64");
      const former = statIfThere(path);
      if (former?.isFile === false) {
        throw new CommandError(`${path} is not a regular file. Move it away`);
      }
      // What may hold secrets is opened to nobody to whom it was closed.
      const mode = former && kind !== "script" ? former.mode! & parcel.mode : parcel.mode;
      if (former && (former.mode! & 0o777) === mode && bytes.equals(Deno.readFileSync(path))) {
        return undefined;
      }
      const place = former
        ? Deno.realPathSync(path)
        : join(Deno.realPathSync(dirname(path)), basename(path));
      const staged = beside(place, "new");
      if (this.#entries.some((entry) => entry.place === place)) {
        if (bytes.equals(Deno.readFileSync(staged))) return staged;
        throw new CommandError(
          `${path} and another copied file both resolve to ${place}. Remove the symbolic link`,
        );
      }
      removeDrafts(place);
      this.#entries.push({ place, existed: former !== undefined, isReplaced: false });
      writeNewFile(staged, bytes, 0o600);
      if (Deno.uid() === 0 && owner !== undefined) giveTo(owner, staged, path);
      else if (Deno.uid() === 0 && former) Deno.chownSync(staged, former.uid, former.gid);
      Deno.chmodSync(staged, mode);
      if (former) Deno.linkSync(place, beside(place, "undo"));
      return staged;
    });
  }

  /** Puts what is staged in place, durably and in its order. */
  replace(): void {
    for (const entry of this.#entries) {
      changing(entry.place, () => {
        Deno.renameSync(beside(entry.place, "new"), entry.place);
        entry.isReplaced = true;
        syncFolderOf(entry.place);
      });
    }
    for (const folder of this.#newFolders) syncFolderOf(folder);
  }

  /** Makes it final. The former files stay beside the new ones. */
  keep(): void {
    this.#newFolders.length = 0;
    for (const { place, existed } of this.#entries.splice(0)) {
      if (existed) Deno.renameSync(beside(place, "undo"), beside(place, "old"));
    }
  }

  /** Makes it final, and leaves no former file, also none of an earlier copy. */
  keepOnlyNew(): void {
    const replaced = this.#entries.filter(({ existed }) => existed);
    this.keep();
    for (const { place } of replaced) Deno.removeSync(beside(place, "old"));
  }

  /** Leaves all as it was, unless it is final. */
  undo(): void {
    for (const { place, existed, isReplaced } of this.#entries.splice(0).reverse()) {
      if (isReplaced) {
        if (existed) Deno.renameSync(beside(place, "undo"), place);
        else Deno.removeSync(place);
        syncFolderOf(place);
      }
      removeDrafts(place);
    }
    for (const folder of this.#newFolders.splice(0)) Deno.removeSync(folder);
  }
}

/** Hidden, so that nothing takes it for another init script or agent. */
function beside(place: string, what: "new" | "undo" | "old"): string {
  return join(dirname(place), `.${basename(place)}.bascule-${what}`);
}

function removeDrafts(place: string): void {
  for (const path of [beside(place, "new"), beside(place, "undo")]) {
    if (statIfThere(path) !== undefined) Deno.removeSync(path);
  }
}

function giveTo(owner: string, staged: string, path: string): void {
  if (new Deno.Command("chown", { args: ["--", owner, staged] }).outputSync().success) return;
  throw new CommandError(
    `${path} cannot be given the owner ${owner}. Create that user and group, or make root the owner of the original`,
  );
}

function changing<T>(path: string, change: () => T): T {
  try {
    return change();
  } catch (error) {
    if (error instanceof CommandError) throw error;
    const isDenied = error instanceof Deno.errors.PermissionDenied && Deno.uid() !== 0;
    const fix = isDenied ? "Log in as root, or add --sudo" : "Fix the problem on that node";
    throw new CommandError(`${path} cannot be written: ${reasonOf(error)}. ${fix}`);
  }
}
