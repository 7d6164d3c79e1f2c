/** Reads files that other processes create, extend and remove at any time. */

/** Returns the content of a file, or an empty string if it cannot be read. */
export function textOf(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return "";
  }
}

/** Returns the names in a directory, or none if it cannot be read. */
export function namesIn(path: string): string[] {
  try {
    return [...Deno.readDirSync(path)].map(({ name }) => name);
  } catch {
    return [];
  }
}

/** Returns a function that reads the complete lines that a file has gained since the last call. */
export function follower(): (path: string) => string[] {
  const offsets = new Map<string, number>();
  const buffer = new Uint8Array(1 << 20);
  return (path) => {
    using file = Deno.openSync(path);
    const offset = file.seekSync(offsets.get(path) ?? 0, Deno.SeekMode.Start);
    const length = buffer.subarray(0, file.readSync(buffer) ?? 0).lastIndexOf(10) + 1;
    offsets.set(path, offset + length);
    return new TextDecoder().decode(buffer.subarray(0, length)).split("\n").slice(0, -1);
  };
}

/** Creates a file that makes a script fail, and returns the function that removes it. */
export function flag(path: string): () => Promise<void> {
  Deno.writeTextFileSync(path, "set\n");
  return () => Deno.remove(path);
}
