/**
 * Checks that the state of all groups and volumes fits into one heartbeat datagram, and that serial
 * links are fast enough to carry heartbeats of that size.
 */

import type { GroupConfig, NodeConfig, VolumeConfig } from "../types.ts";
import { resultKey } from "../constraints/check_results.ts";
import { type Place, type Problems, WHOLE_FILE } from "../syntax/problem.ts";

/** The most groups, volumes and resources of a cluster, and the most resources of one group. */
export const LIMITS = { groups: 200, volumes: 200, resources: 2000, inGroup: 1000 } as const;

/** Bytes of a compressed heartbeat for names and numbers. The rest is for reasons and notifications. */
const MAX_STATE_BYTES = 36 * 1024;

/** The parts of a configuration that a heartbeat lists. */
interface Listed {
  readonly nodes: readonly NodeConfig[];
  readonly volumes: readonly VolumeConfig[];
  readonly groups: readonly GroupConfig[];
}

/**
 * Reports a cluster that is too large. Without a table of groups, that is only a warning, because an
 * agent must start with every file that a release has run. `bascule check` refuses both.
 */
export function checkSize(listed: Listed, groups: Place | undefined, problems: Problems): void {
  const tooLarge = whyTooLarge(listed);
  if (tooLarge === null) return;
  if (groups === undefined) problems.warning(WHOLE_FILE, tooLarge);
  else problems.error(groups, tooLarge);
}

/** Returns the reason why a cluster is too large, or null if it is within the limits. */
export function whyTooLarge({ volumes, groups }: Listed): string | null {
  const sizes = groups.map(({ resources }) => resources.length);
  const resources = sizes.reduce((all, size) => all + size, 0);
  const counts: [count: number, limit: number, what: string][] = [
    [groups.length, LIMITS.groups, "groups"],
    [volumes.length, LIMITS.volumes, "volumes"],
    [resources, LIMITS.resources, "resources"],
    [
      sizes.reduce((most, size) => Math.max(most, size), 0),
      LIMITS.inGroup,
      "resources in one group",
    ],
  ];
  for (const [count, limit, what] of counts) {
    if (count <= limit) continue;
    return `the cluster has ${count} ${what}, but the limit is ${limit}; use fewer of them, or ` +
      "split the cluster";
  }
  // Estimate the compressed size. Keys and repeated values almost vanish, but names and digests
  // remain.
  const bytes = sum(groups.map(({ name }) => name), 50, 4) + sum(targetsOf(groups), 4, 1) +
    sum(volumes.map(({ name }) => name), 50, 1) + 12 * resources + sum(withEndpoint(groups), 30, 1);
  if (bytes <= MAX_STATE_BYTES) return null;
  return `${groups.length} groups, ${volumes.length} volumes and ${resources} resources with these ` +
    "names do not fit into a heartbeat; use fewer of them or shorter names, or split the cluster";
}

function sum(names: readonly string[], fixed: number, times: number): number {
  return names.reduce((bytes, name) => bytes + fixed + times * name.length, 0);
}

function withEndpoint(groups: readonly GroupConfig[]): string[] {
  return groups.filter(({ endpoint }) => endpoint).map(({ name }) => name);
}

function targetsOf(groups: readonly GroupConfig[]): string[] {
  const checks = groups.flatMap(({ checks = [] }) => checks.map(({ name }) => resultKey(name)));
  return [...new Set([...groups.flatMap(({ ping }) => ping), ...checks])];
}

/**
 * Returns the maximum number of bytes that names and numbers occupy in an uncompressed heartbeat of
 * this cluster.
 */
export function heartbeatBytes({ nodes, volumes, groups }: Listed): number {
  const nodeNames = nodes.map(({ name }) => name);
  const longest = Math.max(0, ...nodeNames.map(({ length }) => length));
  return sum(nodeNames, 70, 1) + sum(targetsOf(groups), 10, 1) + sum(withEndpoint(groups), 300, 1) +
    sum(volumes.map(({ name }) => name), 200, 1) +
    // A group's name can occur in five lists: known records, lease requests, grants, starting
    // groups and failures.
    sum(groups.map(({ name }) => name), 400 + 2 * longest, 5);
}

/**
 * Serial bits per uncompressed heartbeat byte. A byte takes ten bits, and compression saves more
 * than a third.
 */
const BITS = 6;
/**
 * This many heartbeats must fit into deadtime. A lease needs a heartbeat and its reply, and each
 * may be queued behind another.
 */
const HEARTBEATS = 8;

/** Returns a warning if a serial link alone is too slow to renew leases, and otherwise null. */
export function slowSerialWarning(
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
