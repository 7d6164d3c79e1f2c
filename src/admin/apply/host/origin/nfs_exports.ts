/**
 * Finds the NFS exports of the original directories. A file handle follows a renamed directory, so the
 * clients would keep writing to the originals, and no process would show that they use them.
 */
import { listed } from "../../../../base/format.ts";
import type { GroupConfig } from "../../../../config/types.ts";
import { readTextOrEmpty } from "../../../../os/best_effort.ts";
import { isWithin, unescapeOctal } from "../../../../os/disk/mount_table.ts";

/** The table of active exports (exportfs(8)). Each line begins with a real path and a tab. */
const EXPORT_TABLE = "/var/lib/nfs/etab";

/** Whether the group contains the NFS server, whose unit removes all exports when it stops. */
export function stopsExports({ resources }: GroupConfig): boolean {
  return resources.some((it) =>
    it.kind === "systemd" && /^nfs-(kernel-)?server(\.service)?$/.test(it.unit)
  );
}

/** Explains which exports contain one of these directories or a part of it, or returns null. */
export function whyExported(
  paths: readonly string[],
  table = readTextOrEmpty(EXPORT_TABLE),
): string | null {
  const exported = [...table.matchAll(/^\/\S*/gm)].map(([path]) => unescapeOctal(path))
    .filter((each) => paths.some((path) => isWithin(path, each) || isWithin(each, path)));
  if (exported.length === 0) return null;
  return `the NFS server exports ${listed([...new Set(exported)])}, so its clients would keep ` +
    "using the original files. Add nfs-server to the group, or remove the export from " +
    '/etc/exports and run "exportfs -r"';
}
