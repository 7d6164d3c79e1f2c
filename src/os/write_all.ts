/** Writes a whole buffer to a file or socket, which may accept only a part of it in each call. */

/** Writes all of `bytes` at the current position. */
export async function writeAll(sink: Pick<Deno.FsFile, "write">, bytes: Uint8Array): Promise<void> {
  for (let rest = bytes; rest.length > 0;) rest = remainder(rest, await sink.write(rest));
}

/** Like {@link writeAll}, but blocks the calling thread. */
export function writeAllSync(sink: Pick<Deno.FsFile, "writeSync">, bytes: Uint8Array): void {
  for (let rest = bytes; rest.length > 0;) rest = remainder(rest, sink.writeSync(rest));
}

function remainder(bytes: Uint8Array, written: number): Uint8Array {
  if (written <= 0) throw new Error(`a write of ${bytes.length} bytes wrote nothing`);
  return bytes.subarray(written);
}
