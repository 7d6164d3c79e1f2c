/** Durable writes of files that may belong to libvirt's accounts. */
import { lchown } from "node:fs/promises";
import { dirname } from "node:path";
import { writeInBackground } from "../../../os/disk/durable_file.ts";

/** Turns the error for a missing file into undefined. */
export function ifMissing(error: unknown): undefined {
  if (error instanceof Deno.errors.NotFound) return undefined;
  throw error;
}

/** Flushes a file and its directory entry. swtpm and QEMU leave that to the kernel. */
export async function flushFile(path: string): Promise<void> {
  for (const each of [path, dirname(path)]) {
    using handle = await Deno.open(each).catch(ifMissing);
    await handle?.sync();
  }
}

/** Replaces a file atomically and durably. It keeps its owner, or gets that of its directory. */
export async function putFile(path: string, bytes: Uint8Array): Promise<void> {
  const [directory, temporary] = [dirname(path), `${path}.new`];
  const parent = await ensureDirectory(directory);
  const { uid, gid } = await Deno.stat(path).catch(ifMissing) ?? parent;
  await Deno.remove(temporary).catch(ifMissing);
  using file = await Deno.open(temporary, { write: true, createNew: true, mode: 0o600 });
  await writeInBackground(file, 0, bytes);
  await lchown(temporary, uid!, gid!);
  await file.sync();
  await Deno.rename(temporary, path);
  await flushFile(path);
}

/**
 * Creates missing directories with mode 0711 regardless of the umask, because swtpm runs as another
 * user and must be able to traverse them.
 */
async function ensureDirectory(path: string): Promise<Deno.FileInfo> {
  const found = await Deno.stat(path).catch(ifMissing);
  if (found !== undefined) return found;
  await ensureDirectory(dirname(path));
  await Deno.mkdir(path, { recursive: true });
  await Deno.chmod(path, 0o711);
  await flushFile(path);
  return await Deno.stat(path);
}
