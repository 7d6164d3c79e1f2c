/**
 * Computes how long a stop or a start may take. The values are not stored in the resource, because
 * the hash of a configuration must remain the same as in earlier releases.
 */
import type { ResourceConfig, VolumeConfig } from "../types.ts";

/** A replica that connects and answers nothing gets up to three sessions; then the record has to leave it out. */
const TIMEOUTS = 4;

/** The default `start_timeout`, and the most that a container's health check adds to it. */
const CONTAINER_START = { default: 30_000, healthCheck: 900_000 } as const;

type Volumes = readonly Pick<VolumeConfig, "name" | "timeout">[];

/** Milliseconds for which a write to this volume may wait until a silent replica is given up. */
export function replicaWait(volumes: Volumes, volume: string): number {
  return TIMEOUTS * (volumes.find(({ name }) => name === volume)?.timeout ?? 0);
}

/**
 * Milliseconds after which the stop of this resource goes on by force. A replica that falls silent in that moment
 * must not cost the node that is left its group.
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
