/** Determines which resources of a running group are affected when its resource list changes. */
import { providesVolume } from "../constraints/kind_traits.ts";
import type { Config, ResourceConfig } from "../types.ts";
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

/** The settings of a migration or a provider are read at each use, so a change restarts nothing. */
function textOf(resource: ResourceConfig | undefined): string {
  if (resource && isProvided(resource)) return canonical({ ...resource, provider: true });
  return canonical(resource?.kind === "vm" ? { ...resource, migration: null } : resource);
}

/** Whether a volume that both configurations use is shared in only one of them. */
export function changesSharing(before: Config, after: Config, volume: string): boolean {
  const [was, is] = [before, after].map(({ groups }) =>
    groups.find(({ resources }) => resources.some(({ id }) => id === `volume:${volume}`))
  );
  return was !== undefined && is !== undefined &&
    isPrimaryGroup(was.name) !== isPrimaryGroup(is.name);
}
