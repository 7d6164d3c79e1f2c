/** Writes files atomically and durably: both the content and the directory entry are flushed. */
import { basename, dirname } from "node:path";
import { writeAll, writeAllSync } from "../write_all.ts";
import { tryRemove } from "../best_effort.ts";

const REPLACEMENT = { create: true, truncate: true, write: true, mode: 0o600 };

type Owner = Pick<Deno.FileInfo, "uid" | "gid">;

/** Writes all of `bytes` at `offset`, without flushing them. */
export function writeAt(file: Deno.FsFile, offset: number, bytes: Uint8Array): void {
  file.seekSync(offset, Deno.SeekMode.Start);
  writeAllSync(file, bytes);
}

/** Like {@link writeAt}, but on another thread, because even a cached write can wait for the disk. */
export async function writeInBackground(
  file: Deno.FsFile,
  offset: number,
  bytes: Uint8Array,
): Promise<void> {
  file.seekSync(offset, Deno.SeekMode.Start);
  await writeAll(file, bytes);
}

/** Makes the creation, renaming and removal of a directory's entries durable. */
export function syncDirectory(dir: string): void {
  using directory = Deno.openSync(dir, { read: true });
  directory.syncSync();
}

/** Like {@link syncDirectory}, but another thread waits for the disk. */
export async function syncDirectoryInBackground(dir: string): Promise<void> {
  using directory = await Deno.open(dir, { read: true });
  await directory.sync();
}

/** Makes the creation, renaming or removal of a path durable. */
export function syncFolderOf(path: string): void {
  syncDirectory(dirname(path));
}

/** Creates the missing directories above a path durably. */
export function createFolderOf(path: string): void {
  const folder = dirname(path);
  try {
    return void Deno.statSync(folder);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  createFolderOf(folder);
  Deno.mkdirSync(folder, { recursive: true, mode: 0o755 });
  syncFolderOf(folder);
}

/** Creates a file durably. Throws if it exists already. A failed write leaves no file behind. */
export function writeNewFile(path: string, bytes: Uint8Array, mode: number): void {
  using file = Deno.openSync(path, { write: true, createNew: true, mode });
  try {
    writeAllSync(file, bytes);
    file.syncSync();
    syncFolderOf(path);
  } catch (error) {
    Deno.removeSync(path);
    throw error;
  }
}

/**
 * Replaces a file durably, and returns it open for further writes. A crash leaves either the complete
 * old content or the complete new content. Only one process may write the file at a time.
 */
export function replaceFile(
  dir: string,
  name: string,
  bytes: Uint8Array,
  owner?: Owner,
): Deno.FsFile {
  const temporary = `${dir}/${name}.new`;
  const file = Deno.openSync(temporary, REPLACEMENT);
  try {
    if (owner && owner.uid !== Deno.uid()) Deno.chownSync(temporary, owner.uid, owner.gid);
    writeAt(file, 0, bytes);
    file.syncSync();
    Deno.renameSync(temporary, `${dir}/${name}`);
    syncDirectory(dir);
  } catch (error) {
    file.close();
    throw error;
  }
  return file;
}

/** Like {@link replaceFile}, but other threads wait for the disk. */
export async function replaceFileInBackground(
  dir: string,
  name: string,
  bytes: Uint8Array,
): Promise<Deno.FsFile> {
  const file = await Deno.open(`${dir}/${name}.new`, REPLACEMENT);
  try {
    await writeInBackground(file, 0, bytes);
    await file.sync();
    await Deno.rename(`${dir}/${name}.new`, `${dir}/${name}`);
    await syncDirectoryInBackground(dir);
  } catch (error) {
    file.close();
    throw error;
  }
  return file;
}

/** Like {@link replaceFile}, but closes the file, and neither reuses nor leaves a temporary file. */
export function writeFileAtomically(path: string, bytes: Uint8Array, owner?: Owner): void {
  tryRemove(`${path}.new`);
  try {
    replaceFile(dirname(path), basename(path), bytes, owner).close();
  } catch (error) {
    tryRemove(`${path}.new`);
    throw error;
  }
}

/** Replaces a file atomically but does not flush it, which suits state that a crash may lose. */
export function replaceVolatileFile(path: string, text: string, options?: { mode: number }): void {
  Deno.writeTextFileSync(`${path}~`, text, options);
  Deno.renameSync(`${path}~`, path);
}

/** Like {@link replaceVolatileFile}, but on other threads. Several writers may call it at once. */
export async function replaceVolatileFileInBackground(path: string, text: string): Promise<void> {
  const temporary = `${path}.${crypto.randomUUID()}~`;
  try {
    await Deno.writeTextFile(temporary, text);
    await Deno.rename(temporary, path);
  } catch (error) {
    await Deno.remove(temporary).catch(() => {});
    throw error;
  }
}
