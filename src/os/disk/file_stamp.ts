/** Returns a value that changes with the file, its owner or its mode. Take it before reading the file. */
export function stampOf(path: string): string {
  try {
    const { mtime, ctime, size, ino, mode } = Deno.statSync(path);
    return `${mtime?.getTime()} ${ctime?.getTime()} ${size} ${ino} ${mode}`;
  } catch (error) {
    return error instanceof Error ? error.name : "unreadable";
  }
}
