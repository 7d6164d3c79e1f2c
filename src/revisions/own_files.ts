/** Reads the files that belong to a revision on the local node. */
import type { Config } from "../config/types.ts";
import { isSystemOrVolumeFile, MAX_BYTES, referencedFiles } from "../resource/host/named_files.ts";
import { digestOf, type RevisionFile } from "./revision.ts";

/** A file with its present content. */
export type OwnFile = RevisionFile & { readonly content: Uint8Array };

/** The scripts, certificates and secrets that can be copied, and that `node` uses if it is given. */
export async function readOwnFiles(config: Config, node?: string): Promise<OwnFile[]> {
  const found: OwnFile[] = [];
  for (const { path, kind, nodes } of referencedFiles(config)) {
    if (node !== undefined && !nodes.includes(node)) continue;
    try {
      if (isSystemOrVolumeFile(await Deno.realPath(path), config)) continue;
      const { isFile, size, mode } = await Deno.stat(path);
      const content = isFile && size <= MAX_BYTES ? await Deno.readFile(path) : null;
      if (content === null || content.subarray(0, 1024).includes(0)) continue;
      const isStored = kind === "script";
      found.push({ path, digest: digestOf(content), isStored, mode: mode! & 0o777, content });
    } catch {
      // The status and the host checks report a file that is missing or unreadable.
    }
  }
  return found;
}
