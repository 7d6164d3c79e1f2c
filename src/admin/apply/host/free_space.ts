/** Checks that the backing files of new and growing volumes can be filled. */
import { statfsSync } from "node:fs";
import { dirname } from "node:path";
import { formatBytes, listed } from "../../../base/format.ts";
import type { Config } from "../../../config/types.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { metadataSize } from "../../../volume/disk/layout.ts";

/** One message for each file system that is too small. The files are sparse, so nothing else fails early. */
export function spaceFindings({ volumes }: Config, node: string): string[] {
  const files = volumes.flatMap(({ size, alExtents, replicas }) =>
    replicas.filter((each) => each.node === node).flatMap(({ disk, metaDisk }) => {
      const info = statIfExists(disk);
      if (info ? !info.isFile : disk.startsWith("/dev/")) return [];
      const full = size + (metaDisk === "internal" ? metadataSize(size, alExtents) : 0);
      const needs = Math.max(0, full - 512 * (info?.blocks ?? 0));
      return [{ disk, needs, grows: (info?.size ?? 0) < size, place: existingPart(disk) }];
    })
  );
  return [...Map.groupBy(files, ({ place }) => Deno.statSync(place).dev).values()].flatMap(
    (all) => {
      const { bfree, bsize, blocks } = statfsSync(all[0]!.place);
      const needed = all.reduce((sum, { needs }) => sum + needs, 0);
      // A file system without a limit, such as ramfs, reports no blocks.
      if (blocks === 0 || needed <= bfree * bsize || !all.some(({ grows }) => grows)) return [];
      return `${listed(all.map(({ disk }) => disk))} would need ${
        formatBytes(needed)
      } more, but the ` +
        `file system has ${
          formatBytes(bfree * bsize)
        } free, and a volume cannot shrink. Correct the ` +
        "size. To overcommit the file system, add --ignore-checks";
    },
  );
}

function existingPart(path: string): string {
  return statIfExists(path) === undefined ? existingPart(dirname(path)) : path;
}
