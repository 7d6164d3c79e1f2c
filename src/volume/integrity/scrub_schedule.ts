/** Decides when a volume is scrubbed. All times are milliseconds of the wall clock. */
import { crc32 } from "node:zlib";
import type { VolumeContext } from "../context.ts";

export const DAY = 86_400_000;
const DEFAULT_INTERVAL = 30 * DAY;

/** The time between scrubs, or null if they run only on demand. */
export function scrubInterval({ init: { verify }, hasPeer }: VolumeContext): number | null {
  return !hasPeer || verify.never ? null : verify.every ?? DEFAULT_INTERVAL;
}

/** When the next scrub is due, or null. */
export function nextScrubAt(context: VolumeContext): number | null {
  const interval = scrubInterval(context);
  const { scrubFrom, verified, lineage, volume } = context.superblock.value;
  if (interval === null || scrubFrom === undefined) return null;
  // A time in the future comes from a wrong clock, and must not postpone all scrubs.
  const past = (time: number) => time > context.wallClock + DAY ? 0 : time;
  const afterLast = verified === undefined ? 0 : past(verified.at) + interval;
  // The first scrubs are spread over the interval, so that an upgrade does not start all at once.
  const delay = context.init.verify.every === null
    ? DAY + crc32(`${lineage} ${volume}`) % (interval - DAY)
    : Math.min(interval, verified === undefined ? Infinity : DAY);
  return Math.max(afterLast, past(scrubFrom) + delay);
}
