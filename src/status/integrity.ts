/** Summarizes a replica's scrubs, checksums and repairs for the status and the dashboard. */
import { count, formatDuration } from "../base/format.ts";
import { blocksOf } from "../wire/block_frames.ts";
import { count as number, object, optional, orNull } from "../wire/shape.ts";
import type { VolumeStatus } from "./types.ts";

/** Validates a summary. */
export const integrityShape = object({
  scrubbedAt: orNull(number),
  nextScrubAt: orNull(number),
  coveredPercent: number,
  readErrors: number,
  corruptBlocks: number,
  repairedBlocks: number,
  lostBlocks: number,
  disputedBlocks: number,
  /** Absent if there are none. */
  mismatchedBlocks: optional(number),
}, "drop");

/** The summary of one replica. */
export type IntegritySummary = ReturnType<typeof integrityShape>;

/** Returns undefined without an open replica. */
export function integrityOf(
  { integrity, verified, size }: VolumeStatus,
): IntegritySummary | undefined {
  return integrity && {
    scrubbedAt: verified?.at ?? null,
    nextScrubAt: integrity.nextScrubAt,
    coveredPercent: size ? Math.floor(100 * integrity.coveredBytes / size) : 0,
    readErrors: integrity.readErrors,
    corruptBlocks: integrity.corruptBlocks,
    repairedBlocks: integrity.repairedBlocks,
    lostBlocks: integrity.lost.length,
    disputedBlocks: blocksOf(integrity.disputed),
    ...(integrity.mismatched && { mismatchedBlocks: blocksOf(integrity.mismatched) }),
  };
}

/** Describes the errors of a disk. */
export function errorCounts(readErrors: number, corrupt: number, repaired: number): string {
  return `${count(readErrors, "read error")}, ${count(corrupt, "corrupt block")}, ` +
    `${count(repaired, "block")} repaired`;
}

/** One phrase for the scrubs, and one for each kind of damage. `now` is milliseconds since 1970. */
export function integrityLines(summary: IntegritySummary | undefined, now: number): string[] {
  if (summary === undefined) return [];
  const { scrubbedAt, nextScrubAt, readErrors, corruptBlocks, repairedBlocks } = summary;
  const { coveredPercent, lostBlocks, disputedBlocks, mismatchedBlocks = 0 } = summary;
  const scrubs = [
    scrubbedAt === null
      ? "not scrubbed yet"
      : `scrubbed ${formatSpan(Math.max(0, now - scrubbedAt))} ago`,
    `checksums cover ${coveredPercent} %`,
    ...(nextScrubAt === null ? [] : [
      nextScrubAt > now ? `next scrub in ${formatSpan(nextScrubAt - now)}` : "a scrub is due",
    ]),
  ];
  const hasErrors = readErrors + corruptBlocks + repairedBlocks > 0;
  return [
    ...(scrubbedAt === null && nextScrubAt === null ? [] : [scrubs.join(", ")]),
    ...(hasErrors ? [errorCounts(readErrors, corruptBlocks, repairedBlocks)] : []),
    ...(lostBlocks > 0 ? [`${count(lostBlocks, "block")} lost`] : []),
    ...(disputedBlocks > 0 ? [`${count(disputedBlocks, "block")} disputed`] : []),
    ...(mismatchedBlocks > 0 ? [`${count(mismatchedBlocks, "block")} mismatched`] : []),
  ];
}

function formatSpan(milliseconds: number): string {
  const days = Math.round(milliseconds / 86_400_000);
  return days < 2 ? formatDuration(milliseconds) : count(days, "day");
}
