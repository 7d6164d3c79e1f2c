/**
 * Computes how long a stop or a start may take. The values are not stored in the resource, because
 * the hash of a configuration must remain the same as in earlier releases.
 */
import type { ResourceConfig, VolumeConfig } from "../types.ts";

/**
 * A replica that connects but does not respond can use up the timeouts of three sessions. One more
 * timeout allows for removing it from the in-sync set.
 */
const TIMEOUTS = 4;

/** The default `start_timeout`, and the most that a container's health check adds to it. */
const CONTAINER_START = { default: 30_000, healthCheck: 900_000 } as const;

/** The default `start_timeout` of a unit, a resource agent and a Compose project. */
export const SERVICE_START_TIMEOUT = 300_000;

type Volumes = readonly Pick<VolumeConfig, "name" | "timeout">[];

/**
 * Returns the milliseconds for which a write may block before an unresponsive replica is dropped.
 */
export function replicaWait(volumes: Volumes, volume: string): number {
  return TIMEOUTS * (volumes.find(({ name }) => name === volume)?.timeout ?? 0);
}

/**
 * Returns the milliseconds after which a resource is stopped by force. A volume gets enough time to
 * drop a replica that fails during the stop, so that the group does not fail on the surviving node
 * too.
 */
export function stopTimeOf(resource: ResourceConfig, volumes: Volumes): number {
  const least = resource.kind === "volume" || resource.kind === "attachment"
    ? replicaWait(volumes, resource.volume)
    : 0;
  return Math.max(resource.stopTimeout, least);
}

/**
 * The most milliseconds that a start may wait beyond its timeout for a container's own health check.
 * By default Docker runs the first check after 30 s, when the default timeout has just expired.
 */
export function healthWaitOf({ kind, startTimeout }: ResourceConfig): number {
  const applies = kind === "container" && startTimeout === CONTAINER_START.default;
  return applies ? CONTAINER_START.healthCheck : 0;
}

/** The milliseconds that a start may take, including the wait for `rise` successful health checks. */
export function startTimeOf(resource: ResourceConfig): number {
  const { startTimeout, monitorInterval, monitorTimeout, fall = 1, rise = 1 } = resource;
  const rising = rise === 1 ? 0 : rise * fall * (monitorInterval + monitorTimeout);
  return startTimeout + healthWaitOf(resource) + rising;
}
