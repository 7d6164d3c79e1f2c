/** Determines which resources of a running group are affected when its resource list changes. */
import { providesVolume } from "../constraints/kind_traits.ts";
import type { Config, ResourceBase, ResourceConfig } from "../types.ts";
import { canonical } from "../syntax/canonical.ts";
import { isPrimaryGroup } from "../constraints/shared.ts";
import { isProvided } from "../resource_types.ts";

type Resources = readonly ResourceConfig[];

/**
 * Returns the index of the first resource that is changed, added or removed, or null if there is
 * none. All later resources depend on it.
 */
export function firstChanged(before: Resources, after: Resources): number | null {
  for (let index = 0; index < Math.max(before.length, after.length); index++) {
    if (textOf(before[index]) !== textOf(after[index])) return index;
  }
  return null;
}

/**
 * The resources that keep running during a change: those before the first difference, and all
 * volumes that stay in the group, because a volume depends on no other resource.
 *
 * @param resumes all of `after` may run, provided that none of it is new or changed
 */
export function keptResources(
  before: Resources,
  after: Resources,
  resumes = false,
): ResourceConfig[] {
  const isPresent = (one: ResourceConfig) => before.some((it) => canonical(it) === canonical(one));
  if (resumes && after.every(isPresent)) return [...after];
  const from = firstChanged(before, after) ?? Infinity;
  return before.filter(({ id, kind }, index) =>
    index < from || providesVolume(kind) && after.some((each) => each.id === id)
  );
}

/** Whether two lists agree up to their last volume, which the adoption of a group requires. */
export function keepsVolumes(before: Resources, after: Resources): boolean {
  const from = firstChanged(before, after) ?? Infinity;
  return [...before.slice(from), ...after.slice(from)].every(({ kind }) => !providesVolume(kind));
}

/** Whether the settings of a provider differ, which {@linkcode firstChanged} ignores. */
export function changesProviders(before: Resources, after: Resources): boolean {
  const [was, is] = [before, after].map((all) => canonical(all.filter(isProvided)));
  return was !== is;
}

/** The settings that determine only how a resource is watched, and how long its operations may take. */
export function supervisionOf(
  resource: ResourceBase,
): { [Key in Exclude<keyof ResourceBase, "id">]: ResourceBase[Key] } {
  const { startTimeout, stopTimeout, monitorInterval, monitorTimeout } = resource;
  const { fall = 1, rise = 1, restarts, restartWindow, healthCheck } = resource;
  return {
    startTimeout,
    stopTimeout,
    monitorInterval,
    monitorTimeout,
    fall,
    rise,
    restarts,
    restartWindow,
    healthCheck,
  };
}

/** The settings of supervision, migration, flushes and providers are read at each use, and restart nothing. */
function textOf(resource: ResourceConfig | undefined): string | undefined {
  return resource && canonical({
    ...resource,
    ...Object.fromEntries(Object.keys(supervisionOf(resource)).map((key) => [key, null])),
    // A service without health checks is started differently. For example, systemd restarts it.
    isMonitored: resource.monitorInterval > 0 && hasOwnStatus(resource),
    ...(isProvided(resource) && { provider: true }),
    ...(resource.kind === "mount" && { flush: null }),
    // Another group causes this mark, which a running route follows.
    ...(resource.kind === "route" && { isBehindZero: null }),
    ...(resource.kind === "vm" && { migration: null }),
  });
}

/** Whether a health check asks the kind of resource, and does not only run `health`. */
function hasOwnStatus(resource: ResourceConfig): boolean {
  if (providesVolume(resource.kind)) return false;
  if (resource.kind === "process") return resource.health !== undefined;
  return resource.kind !== "command" || resource.status !== undefined;
}

/** Whether a volume that both configurations use is shared in only one of them. */
export function changesSharing(before: Config, after: Config, volume: string): boolean {
  const [was, is] = [before, after].map(({ groups }) =>
    groups.find(({ resources }) => resources.some(({ id }) => id === `volume:${volume}`))
  );
  return was !== undefined && is !== undefined &&
    isPrimaryGroup(was.name) !== isPrimaryGroup(is.name);
}
