/**
 * Checks that the state of all groups and volumes fits into one heartbeat datagram, and that serial
 * links are fast enough to carry heartbeats of that size.
 */

import type { GroupConfig, NodeConfig, VolumeConfig } from "../types.ts";
import { resultKey } from "../ties/check_results.ts";

/** Bytes of a heartbeat for names and numbers; the rest of its datagram is for reasons of failures. */
export const HEARTBEAT_ROOM = 34 * 1024;

/** The most bytes that names and numbers may take in a heartbeat of this cluster. */
export function heartbeatBytes(
  { nodes, volumes, groups }: {
    readonly nodes: readonly NodeConfig[];
    readonly volumes: readonly VolumeConfig[];
    readonly groups: readonly GroupConfig[];
  },
): number {
  const sum = (names: readonly string[], fixed: number, times: number) =>
    names.reduce((bytes, name) => bytes + fixed + times * name.length, 0);
  const nodeNames = nodes.map(({ name }) => name);
  const longest = Math.max(0, ...nodeNames.map(({ length }) => length));
  const checks = groups.flatMap(({ checks = [] }) => checks.map(({ name }) => resultKey(name)));
  const targets = [...new Set([...groups.flatMap(({ ping }) => ping), ...checks])];
  return sum(nodeNames, 70, 1) + sum(targets, 10, 1) +
    sum(volumes.map(({ name }) => name), 200, 1) +
    // A group stands in what is known, asked, granted, starting and failed.
    sum(groups.map(({ name }) => name), 400 + 2 * longest, 5);
}

/** Bits that a serial line spends on a byte of a heartbeat: ten, and it is compressed to less than two thirds. */
const BITS = 6;
/** A lease takes a heartbeat and its answer, each of which may wait for another, within deadtime. */
const HEARTBEATS = 8;

/** Says so if a serial line is too slow for a lease to rest on it alone; null: none is. */
export function slowLine(
  nodes: readonly NodeConfig[],
  bytes: number,
  deadtime: number,
): string | null {
  const lines = nodes.flatMap(({ links }) => links.filter((link) => "device" in link));
  const speed = Math.min(...lines.map((line) => line.speed));
  const milliseconds = Math.ceil(bytes * BITS * 1000 / speed);
  if (milliseconds <= deadtime / HEARTBEATS) return null;
  return `a heartbeat takes about ${milliseconds} ms at ${speed} bit/s, so the serial link alone ` +
    `may be too slow for a deadtime of ${deadtime} ms; choose a higher speed or a longer ` +
    "deadtime";
}
