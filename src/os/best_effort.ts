/** File operations that ignore errors, for cleanup and for kernel files that may be absent. */
import { hasErrorCode } from "../base/errors.ts";

/** Rethrows an error unless it means that a path leads to no file. Suitable for `.catch`. */
export function ignoreMissing(error: unknown): undefined {
  if (!hasErrorCode(error, "ENOENT", "ENOTDIR", "ELOOP")) throw error;
}

/** Runs a synchronous file operation, and returns undefined if its path leads to no file. */
export function ifExists<T>(operation: () => T): T | undefined {
  try {
    return operation();
  } catch (error) {
    return ignoreMissing(error);
  }
}

/** Removes a file if that is possible. */
export function tryRemove(path: string): void {
  try {
    Deno.removeSync(path);
  } catch {
    // The next use of the path reports any lasting problem.
  }
}

/** Returns the sorted entries of a directory, or none if it cannot be read. */
export function namesIn(directory: string): string[] {
  try {
    return [...Deno.readDirSync(directory)].map(({ name }) => name).sort();
  } catch {
    return [];
  }
}

/** Returns the content of a file, or an empty string if it cannot be read. */
export function readTextOrEmpty(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return "";
  }
}
