/** Durable file writes: both the complete content and the directory entry reach stable storage. */

const REPLACEMENT = { create: true, truncate: true, write: true, mode: 0o600 };

/** Writes all of `bytes` at `offset`. Throws what the disk refuses. */
export function writeAt(file: Deno.FsFile, offset: number, bytes: Uint8Array): void {
  file.seekSync(offset, Deno.SeekMode.Start);
  let at = 0;
  while (at < bytes.length) {
    const written = file.writeSync(bytes.subarray(at));
    if (written <= 0) throw new Error(`a write of ${bytes.length - at} bytes wrote nothing`);
    at += written;
  }
}

/** Like {@link writeAt}, but on another thread, because even a cached write can wait for the disk. */
export async function writeInBackground(
  file: Deno.FsFile,
  offset: number,
  bytes: Uint8Array,
): Promise<void> {
  file.seekSync(offset, Deno.SeekMode.Start);
  for (let at = 0; at < bytes.length;) {
    const written = await file.write(bytes.subarray(at));
    if (written <= 0) throw new Error(`a write of ${bytes.length - at} bytes wrote nothing`);
    at += written;
  }
}

/** Makes the names in a directory (new, renamed, removed) durable. */
export function syncDirectory(dir: string): void {
  const handle = Deno.openSync(dir, { read: true });
  try {
    handle.syncSync();
  } finally {
    handle.close();
  }
}

/**
 * Puts a file of this content into place in one step: a crash leaves the old one whole or the new one
 * whole. Durable on return. The handle is open for more writes.
 *
 * @param dir directory of the file, which must exist
 */
export function replaceFile(dir: string, name: string, bytes: Uint8Array): Deno.FsFile {
  const file = Deno.openSync(`${dir}/${name}.new`, REPLACEMENT);
  try {
    writeAt(file, 0, bytes);
    file.syncSync();
    Deno.renameSync(`${dir}/${name}.new`, `${dir}/${name}`);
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
    using directory = await Deno.open(dir, { read: true });
    await directory.sync();
  } catch (error) {
    file.close();
    throw error;
  }
  return file;
}
