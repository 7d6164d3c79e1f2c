/** Creates files without overwriting existing ones, and describes file errors. */
import { errorMessage } from "../../base/errors.ts";
import { syncFolderOf } from "../../config/secrets/folder_sync.ts";

/** Creates a file durably. Throws if it already exists. If writing fails, the file is removed. */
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

/** Returns undefined if the path does not exist or is inaccessible to this user. */
export function statIfThere(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.statSync(path);
  } catch {
    // A later attempt to read or write the path reports the actual error.
    return undefined;
  }
}

/** Returns the message of a file error without the error number and the call that Deno appends. */
export function reasonOf(error: unknown): string {
  return errorMessage(error).replace(/ \(os error.*/s, "");
}
