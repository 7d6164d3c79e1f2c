/** Bad sectors in the data of a replica, below its file system and its page cache. */
import { run } from "../../e2e/network.ts";
import { BLOCK, offsetOf } from "../history.ts";
import type { Site } from "../site.ts";
import type { Feature, Turn, Undo } from "../types.ts";

const MOST_SECTORS = 6;
/** The sectors are in the blocks of this many past or future writes, which read their block first. */
const NEARBY = 40;

/** When the latest bad sectors of each volume became readable. */
const endedAt = new Map<string, number>();

/** Whether a verification that ended at this time may have counted bad sectors as differences. */
export function mayHaveMetBadSectors({ settings }: Site, volume: string, at: number): boolean {
  return at <= (endedAt.get(volume) ?? -Infinity) + settings.delay;
}

/** Returns where these offsets of a file are on its device. Holes have no such place. */
async function locate(file: string, offsets: readonly number[]): Promise<number[]> {
  const { stdout } = await run(["filefrag", "-e", `-b${BLOCK}`, file]);
  const extents = stdout.split("\n").filter((line) => !/unwritten|delalloc/.test(line));
  return extents.flatMap((line) => {
    const numbers = /^ *\d+: *(\d+)\.\. *(\d+): *(\d+)/.exec(line)?.slice(1) ?? [];
    const [first = 0, last = -1, start = 0] = numbers.map((block) => Number(block) * BLOCK);
    return offsets.filter((at) => first <= at && at <= last).map((at) => start + at - first);
  });
}

async function breakSectors({ site, server, random, bascule }: Turn): Promise<Undo> {
  const { device } = server;
  const writer = random.pick(site.writers);
  const file = `${server.disk}/${writer.volume}.img`;
  // Earlier writes are candidates too, because the blocks ahead are holes in a young volume.
  const offsets = Array.from(
    { length: 1 + random.below(MOST_SECTORS) },
    () => offsetOf(Math.abs(writer.acknowledged() - NEARBY + random.below(2 * NEARBY))),
  );
  const sectors = new Set(await locate(file, offsets));
  for (const sector of sectors) device.breakSector(sector, random.pick([0, 0, 100]));
  site.report.log(`${sectors.size} sectors of ${writer.name} are unreadable on ${server.name}`);
  await run(["dd", `if=${file}`, "iflag=nocache", "count=0"]);
  if (random.is(0.5)) await bascule(`volume verify ${writer.volume}`, site.active(writer.group));
  return () => {
    endedAt.set(writer.volume, Date.now());
    const left = device.badSectors;
    for (const sector of sectors) {
      site.report.count(`bad sectors ${left.includes(sector) ? "restored" : "rewritten"}`);
      // Other faults may have prevented the repair, and the checkers read the replica's file.
      device.restoreSector(sector);
    }
  };
}

/** Only one disk has bad sectors at a time, so no block is unreadable on both. */
export const sectors: Feature = {
  actions: {
    "bad-sectors": {
      unforeseeable: true,
      holds: ({ server }) => [`disk of ${server.name}`, "redundancy"],
      begin: breakSectors,
    },
  },
};
