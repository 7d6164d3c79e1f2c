/** Looks into the upper levels of the directories that a service uses. It changes nothing. */
import { basename, dirname, join } from "node:path";
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import type { FileView } from "../../resource/comparison/file_view.ts";
import type { Clue, WrittenFile } from "./directories.ts";
import { isDisposable, isNamedAfter } from "./names.ts";

const WALK = { levels: 4, entries: 20_000 } as const;
/** This many bytes show whether a file is a text. */
const SAMPLE_BYTES = 512;

/** The upper levels come first. */
async function* entriesBelow(
  root: string,
  view: FileView,
): AsyncGenerator<Deno.DirEntry & { path: string }> {
  const waiting: [string, number][] = [[root, 1]];
  let left: number = WALK.entries;
  // The loop also visits the entries that it adds.
  for (const [folder, level] of waiting) {
    if (view.isMounted(folder)) continue;
    try {
      for await (const entry of Deno.readDir(folder)) {
        if (--left < 0) return;
        const path = join(folder, entry.name);
        if (entry.isDirectory && level < WALK.levels) waiting.push([path, level + 1]);
        yield { ...entry, path };
      }
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
}

/** The directories to which the symbolic links in a directory lead. */
export async function cluesBehindLinks(root: string, view: FileView): Promise<Clue[]> {
  const found: Clue[] = [];
  for await (const { path, isSymlink } of entriesBelow(root, view)) {
    const target = isSymlink ? await view.resolve(path) : undefined;
    if (!target?.info?.isDirectory) continue;
    found.push({ path: target.path, kind: "named", why: `${path} is a link to it` });
  }
  return found;
}

/** The regular files in a directory. */
export async function filesBelow(root: string, view: FileView): Promise<string[]> {
  const entries = await Array.fromAsync(entriesBelow(root, view));
  return entries.filter(({ isFile }) => isFile).map(({ path }) => path).sort();
}

/** The outermost directories of the data whose names contain the name of this host. */
export async function namedAfterHost(data: readonly string[], view: FileView): Promise<string[]> {
  const host = Deno.hostname();
  // A host is often named after its service, like the directory of that service's package.
  const found = data.filter((path) => !/^\/var\/((lib|spool|cache)\/)?[^/]+$/.test(path));
  for (const root of data) {
    for await (const { path, isDirectory } of entriesBelow(root, view)) {
      if (isDirectory) found.push(path);
    }
  }
  const named = found.filter((path) => isNamedAfter(host, basename(path))).sort();
  return named.filter((path) => !named.some((outer) => isWithin(dirname(path), outer)));
}

/** The files below these paths that contain the name of this host, perhaps as the key of an entry. */
export async function mentioningHost(paths: readonly string[], view: FileView): Promise<string[]> {
  const files = [];
  for (const path of paths) {
    files.push(...Deno.statSync(path).isFile ? [path] : await filesBelow(path, view));
  }
  return files.filter((path) => isNamedAfter(Deno.hostname(), readTextOrEmpty(path)));
}

/** Describes a regular file that a service writes. */
export function writtenFile(path: string): WrittenFile {
  return { path, mayBeData: !isDisposable(path, isText) };
}

/** A file that has been removed meanwhile counts as empty. */
function isText(path: string): boolean {
  const sample = new Uint8Array(SAMPLE_BYTES).fill(1);
  try {
    using file = Deno.openSync(path);
    file.readSync(sample);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  return !sample.includes(0);
}
