/** Finds the resources that change their group, which a single push cannot do. */
import { transitionOf } from "../constraints/group_transition.ts";
import type { Config, GroupConfig } from "../types.ts";

/** A resource, and the names of its two groups. */
export interface MovedResource {
  readonly id: string;
  readonly from: string;
  readonly to: string;
}

/** The result of {@linkcode movesOut} for all groups. */
export function movedResources(running: Config, next: Config): MovedResource[] {
  return running.groups.flatMap((group) => movesOut(running, next, group));
}

/**
 * Finds the resources that would move from this group to another, and so could run twice. Volumes
 * are exempt, as are new target groups if this group stops first, because both wait until
 * all agents run the same configuration.
 */
export function movesOut(
  running: Config,
  next: Config,
  from: GroupConfig,
): MovedResource[] {
  const { name, resources } = from;
  const keepsRunning = !transitionOf(running, next, from).stops;
  const isOld = (group: GroupConfig) => running.groups.some(({ name }) => name === group.name);
  const targets = next.groups.filter((group) => keepsRunning || isOld(group));
  const has = ({ groups }: Config, group: string, id: string) =>
    groups.some((each) => each.name === group && each.resources.some((one) => one.id === id));
  return resources.filter(({ id, kind }) => kind !== "volume" && !has(next, name, id)).flatMap((
    { id },
  ) =>
    targets.filter((to) => has(next, to.name, id) && !has(running, to.name, id))
      .map((to) => ({ id, from: name, to: to.name }))
  );
}
