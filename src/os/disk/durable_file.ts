/** Durable file writes: both the complete content and the directory entry reach stable storage. */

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
  const file = openReplacement(dir, name, bytes);
  try {
    file.syncSync();
    Deno.renameSync(`${dir}/${name}.new`, `${dir}/${name}`);
    syncDirectory(dir);
  } catch (error) {
    file.close();
    throw error;
  }
  return file;
}

/** Like {@link replaceFile}, but other threads wait for the disk. After an abort, nothing is renamed. */
export async function replaceFileInBackground(
  dir: string,
  name: string,
  bytes: Uint8Array,
  signal: AbortSignal,
): Promise<Deno.FsFile> {
  const file = openReplacement(dir, name, bytes);
  try {
    await file.sync();
    signal.throwIfAborted();
    Deno.renameSync(`${dir}/${name}.new`, `${dir}/${name}`);
    using directory = Deno.openSync(dir, { read: true });
    await directory.sync();
    signal.throwIfAborted();
  } catch (error) {
    file.close();
    throw error;
  }
  return file;
}

function openReplacement(dir: string, name: string, bytes: Uint8Array): Deno.FsFile {
  const options = { create: true, truncate: true, write: true, mode: 0o600 };
  const file = Deno.openSync(`${dir}/${name}.new`, options);
  try {
    writeAt(file, 0, bytes);
  } catch (error) {
    file.close();
    throw error;
  }
  return file;
}
