/** Checks whether files exist, and describes file errors. */
import { errorMessage } from "../../base/errors.ts";

/** Returns undefined if the path does not exist or is inaccessible to this user. */
export function statIfExists(path: string): Deno.FileInfo | undefined {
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
