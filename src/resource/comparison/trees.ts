/** Treats the directory of a program without a package as one thing, however many files it has. */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { isLocalFile } from "./exclusions.ts";
import type { FileView } from "./file_view.ts";

/** The entries that are read, and those whose change causes another scan. Upper levels come first. */
const LIMITS = { read: 20_000, watched: 2000 } as const;
/** A larger file counts by its size, so that a scan never reads gigabytes. */
const MAX_READ = 1 << 18;
/** A running program writes these beside its code. */
const VOLATILE = /\/(__pycache__|logs?|te?mp|\.?cache)(\/|$)|\.(log|out|lock)([.-]\d.*)?$/;
const DIGITS = 12;
const TREE =
  /^\/(opt|usr\/local\/(lib(64|exec)?|share|src)|usr\/local(?!\/(s?bin|etc|lib(64|exec)?|share|src|var)(\/|$)))\/[^/]+/;

/** The digest of a directory without files. */
export const EMPTY_TREE: string = createHash("sha256").digest("hex").slice(0, DIGITS);

/** The directory in /opt or /usr/local that would hold one program, and that is or contains a path. */
export function treeOf(path: string): string | undefined {
  return TREE.exec(path)?.[0];
}

/** The digest of a file or a link. It is empty for anything else. */
export async function shortDigest(path: string, info: Deno.FileInfo): Promise<string> {
  if (info.isSymlink) return await Deno.readLink(path);
  if (!info.isFile) return "";
  if (info.size > MAX_READ) return `${info.size} bytes`;
  return createHash("sha256").update(await Deno.readFile(path)).digest("hex").slice(0, DIGITS);
}

/** Returns null if the directory does not exist. Links are not followed, and mounts are not entered. */
export async function digestOfTree(
  root: string,
  view: FileView,
  isExcepted: (path: string) => boolean,
): Promise<{ digest: string; modified: number } | null> {
  const top = await view.resolve(root);
  if (!top.info?.isDirectory) return null;
  const [hash, folders] = [createHash("sha256"), [top.path]];
  let [seen, modified] = [0, 0];
  // The loop also visits the entries that it adds.
  for (const folder of folders) {
    const names = await Array.fromAsync(Deno.readDir(view.current = folder), ({ name }) => name);
    for (const path of names.sort().map((name) => join(folder, name))) {
      const name = path.slice(top.path.length);
      if (VOLATILE.test(name) || isLocalFile(path, []) || isExcepted(path)) continue;
      if (view.isMounted(path) || ++seen > LIMITS.read) continue;
      // A name that is not UTF-8 cannot be looked up.
      const info = await Deno.lstat(view.current = path).catch(() => null);
      if (info === null || info.isDirectory && info.dev !== top.info.dev) continue;
      if (seen <= LIMITS.watched && !info.isSymlink) await view.resolve(path);
      if (info.isDirectory) folders.push(path);
      if (!info.isFile && !info.isSymlink) continue;
      hash.update(`${name}\0${info.mode! & 0o100} ${await shortDigest(path, info)}\0`);
      modified = Math.max(modified, Number(info.mtime));
    }
  }
  return { digest: hash.digest("hex").slice(0, DIGITS), modified };
}
