/** Returns a value that changes with the file, its owner or its mode. Take it before reading the file. */
export function stampOf(path: string): string {
  try {
    return stampOfInfo(Deno.statSync(path));
  } catch (error) {
    return error instanceof Error ? error.name : "unreadable";
  }
}

/** The same value, for a caller that must not block and has read the attributes itself. */
export function stampOfInfo({ mtime, ctime, size, ino, mode }: Deno.FileInfo): string {
  return `${mtime?.getTime()} ${ctime?.getTime()} ${size} ${ino} ${mode}`;
}
