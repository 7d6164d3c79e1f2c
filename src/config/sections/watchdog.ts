/**
 * Reads the `watchdog` key of `[cluster]` and compares its timeout with the cluster's timing. A
 * node whose agent has died should be reset before another node takes over, or soon afterwards.
 *
 * @module
 */

import type { Place, Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  boolean,
  duration,
  fail,
  type Field,
  type Reader,
  readTable,
} from "../syntax/schema.ts";
import type { ClusterConfig, WatchdogConfig } from "../types.ts";
import { formatDuration } from "../syntax/units.ts";

/** Watchdog timeouts are whole seconds. */
const SECOND = 1000;
/**
 * The default timeout is at least this long. That lets a crashed agent restart (RestartSec= plus
 * its startup), and keeps a slow sync of the state from resetting the machine.
 */
const MIN_DEFAULT_TIMEOUT_MS = 5 * SECOND;
/** A watchdog with a longer timeout would be useless. */
const MAX_TIMEOUT_MS = 10 * 60 * SECOND;

/** The `watchdog` key as it is written, before the default timeout is applied. */
export interface WrittenWatchdog {
  readonly device: string;
  readonly timeout: Field<number> | undefined;
  readonly required: boolean;
}

/** Reads either a device path or a table with `device`. */
export const watchdog: Reader<WrittenWatchdog> = (value, problems) => {
  if (value.kind === "string") {
    const device = absolutePath(value, problems);
    return device === undefined ? undefined : { device, timeout: undefined, required: false };
  }
  if (value.kind !== "table") {
    return fail(value, 'write a device path such as "/dev/watchdog0", or a table', problems);
  }
  return readTable(value, problems, (reader) => {
    const device = reader.required("device", absolutePath, `"/dev/watchdog0"`);
    const timeout = reader.optional("timeout", duration(SECOND));
    const required = reader.optional("required", boolean);
    if (device === undefined) return undefined;
    return { device: device.value, timeout, required: required?.value ?? false };
  });
};

/**
 * Validates the timeout or chooses its default, and warns if the reset may come after a failover.
 */
export function fitWatchdog(
  { value: { device, timeout, required }, at }: Field<WrittenWatchdog>,
  { keepalive, deadtime, quorum }: Pick<ClusterConfig, "keepalive" | "deadtime" | "quorum">,
  problems: Problems,
): WatchdogConfig {
  // Peers measure deadtime from the last heartbeat. The watchdog's countdown can begin one
  // keepalive later, when the agent dies.
  const inTime = Math.floor((deadtime - keepalive) / SECOND) * SECOND;
  if (timeout !== undefined) checkTimeout(timeout, keepalive, problems);
  const milliseconds = timeout?.value ?? Math.max(MIN_DEFAULT_TIMEOUT_MS, inTime);
  // With fencing, no node takes over until the failed machine is powered off.
  if (milliseconds > inTime && quorum !== "fencing") {
    warnOfOverlap(timeout?.at ?? at, milliseconds, keepalive, deadtime, problems);
  }
  return { device, timeout: milliseconds, required };
}

function checkTimeout({ value, at }: Field<number>, keepalive: number, problems: Problems): void {
  const written = formatDuration(value);
  const next = formatDuration(Math.ceil(value / SECOND) * SECOND);
  if (value % SECOND !== 0) {
    problems.error(
      at,
      `${written} is not a whole number of seconds, which a watchdog requires; write "${next}"`,
    );
  } else if (value > MAX_TIMEOUT_MS) {
    const longest = formatDuration(MAX_TIMEOUT_MS);
    problems.error(at, `${written} is too long for a watchdog; the maximum is ${longest}`);
  } else if (value < keepalive) {
    const least = formatDuration(Math.ceil(keepalive / SECOND) * SECOND);
    problems.error(
      at,
      `${written} is shorter than the keepalive, so healthy nodes would be reset; write at ` +
        `least "${least}"`,
    );
  }
}

function warnOfOverlap(
  at: Place,
  timeout: number,
  keepalive: number,
  deadtime: number,
  problems: Problems,
): void {
  const inTime = Math.floor((deadtime - keepalive) / SECOND) * SECOND;
  const shorter = inTime >= Math.max(SECOND, keepalive)
    ? `a timeout of "${formatDuration(inTime)}" or `
    : "";
  problems.warning(
    at,
    `a node whose agent has died is reset after ${formatDuration(timeout)}, up to ` +
      `${formatDuration(timeout + keepalive - deadtime)} after the failover, so its services ` +
      "may run on two nodes for that long; to reset the node before the failover, use " +
      `${shorter}a deadtime of "${formatDuration(timeout + keepalive)}"`,
  );
}
