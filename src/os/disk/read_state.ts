/** Reads the small JSON files of the state directory. */
import type { StatePath } from "../../base/state_entries.ts";

/** Returns the validated value, or throws. */
type Shape<T> = (value: unknown, path: string) => T;

/** Returns the content of an entry, or null if it is missing, damaged or unreadable. */
export function readState<T>(path: StatePath, shape: Shape<T>): T | null {
  try {
    return readStateStrictly(path, shape);
  } catch {
    return null;
  }
}

/** Like {@link readState}, but throws if the file is unreadable, because it may still be intact. */
export function readStateStrictly<T>(path: StatePath, shape: Shape<T>): T | null {
  try {
    return decode(Deno.readTextFileSync(path), path, shape);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return null;
    throw error;
  }
}

/** Like {@link readState}, but another thread waits for the disk. */
export function readStateInBackground<T>(path: StatePath, shape: Shape<T>): Promise<T | null> {
  return Deno.readTextFile(path).then((text) => decode(text, path, shape), () => null);
}

function decode<T>(text: string, path: string, shape: Shape<T>): T | null {
  try {
    return shape(JSON.parse(text), path);
  } catch {
    return null;
  }
}
