/**
 * Formats the progress of a resync or a verify as a bar, with the rate and the remaining time.
 *
 * @module
 */

import type { WalkProgress } from "../volume/types.ts";
import { count, formatBytes, formatDuration } from "../base/format.ts";
import { protectionLines, protectionOf } from "./protection.ts";
import type { VolumeStatus } from "./types.ts";
import { integrityLines, integrityOf } from "./integrity.ts";

const BAR_WIDTH = 20;

/** Returns the lines below the table of volumes: progress, the last verify, and snapshots. */
export function progressLines(volume: VolumeStatus): string[] {
  const { name, connection, peers, verified, growth } = volume;
  const lines = [];
  for (const { node, resync, verify } of peers) {
    const direction = connection === "SyncTarget" ? "from" : "to";
    if (resync) lines.push(`${name}: resync ${direction} ${node} ${formatProgress(resync)}`);
    if (verify) lines.push(`${name}: verify with ${node} ${formatProgress(verify)}`);
  }
  if (growth?.problem === null) {
    lines.push(`${name}: waiting to grow to ${formatBytes(growth.size)}`);
  }
  if (verified !== undefined) {
    lines.push(`${name}: last verify ${new Date(verified.at).toISOString()}, ${foundBy(volume)}`);
  }
  const protection = protectionLines(protectionOf(volume), Date.now());
  const integrity = integrityLines(integrityOf(volume), Date.now());
  return [...lines, ...[...integrity, ...protection].map((line) => `${name}: ${line}`)];
}

/** Describes the result of the last verification, which must exist. */
export function foundBy({ differs, verified }: VolumeStatus): string {
  const { differing, repaired, unread = 0 } = verified!;
  const fix = repaired
    ? ", repaired"
    : differs
    ? '. "bascule health" shows how to choose a side'
    : "";
  const compared = differing === 0
    ? unread === 0 ? "the replicas are identical" : "the compared blocks are identical"
    : `${count(differing, "block")} differed${fix}`;
  return unread === 0 ? compared : `${compared}; ${count(unread, "block")} could not be read`;
}

/** Formats progress as `[###---] 50 %, 1.0 GiB of 2.0 GiB, 100 MiB/s, 11 s left`. */
export function formatProgress(progress: WalkProgress): string {
  const { doneBytes, totalBytes, bytesPerSecond, unreadableBytes } = progress;
  const share = totalBytes === 0 ? 1 : Math.min(1, doneBytes / totalBytes);
  const filled = Math.floor(share * BAR_WIDTH);
  const bar = `[${"#".repeat(filled)}${"-".repeat(BAR_WIDTH - filled)}]`;
  const left = bytesPerSecond > 0
    ? `, ${formatBytes(bytesPerSecond)}/s, ` +
      `${formatDuration(1000 * Math.max(0, totalBytes - doneBytes) / bytesPerSecond)} left`
    : "";
  const unreadable = unreadableBytes === undefined
    ? ""
    : `, ${formatBytes(unreadableBytes)} cannot be read on the source`;
  return `${bar} ${Math.floor(share * 100)} %, ` +
    `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}${left}${unreadable}`;
}
