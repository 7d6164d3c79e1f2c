/** Creates files without overwriting existing ones, and describes file errors. */
import { syncFolderOf } from "../../config/secrets/folder_sync.ts";

/** Makes a file, durably; throws if one is there, and leaves none if the disk is full. */
export function writeNewFile(path: string, bytes: Uint8Array, mode: number): void {
  const file = Deno.openSync(path, { write: true, createNew: true, mode });
  try {
    for (let at = 0; at < bytes.length;) at += file.writeSync(bytes.subarray(at));
    file.syncSync();
    syncFolderOf(path);
  } catch (error) {
    Deno.removeSync(path);
    throw error;
  } finally {
    file.close();
  }
}

/** What is at a path; undefined: nothing that this user can see. */
export function statIfThere(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.statSync(path);
  } catch {
    // Whoever reads or writes there is told why not.
    return undefined;
  }
}

/** Why a file was not read or written, without the call that Deno names behind it. */
export function reasonOf(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).replace(/ \(os error.*/s, "");
}
