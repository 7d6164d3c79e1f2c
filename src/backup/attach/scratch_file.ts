/** The temporary files of a view, which hold its changes and its cache. */
import { statfsSync } from "node:fs";

/** /tmp is avoided, as it may be in memory. */
function scratchDirectory(): string {
  return Deno.env.get("TMPDIR") || "/var/tmp";
}

/** The bytes that are available for these files. Their file system often has the agent's state too. */
export function scratchSpace(): number {
  const { bavail, bsize } = statfsSync(scratchDirectory());
  return bavail * bsize;
}

/** The file has no name, so the kernel frees it however this process ends. */
export function openScratchFile(): Deno.FsFile {
  const path = Deno.makeTempFileSync({ dir: scratchDirectory() });
  try {
    return Deno.openSync(path, { read: true, write: true });
  } finally {
    Deno.removeSync(path);
  }
}
