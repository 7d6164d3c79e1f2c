/**
 * The groups of a shared volume. The generated group `@VOLUME` runs its Primary. The groups that list
 * the volume are its users, and have an attachment in its place.
 */
import type { Config, GroupConfig, VolumeConfig } from "../types.ts";

/** The name of the group that runs the Primary of a shared volume. */
export function primaryGroupName(volume: string): string {
  return `@${volume}`;
}

/** Whether this is the name of a group that runs the Primary of a shared volume. */
export function isPrimaryGroup(name: string): boolean {
  return name.startsWith("@");
}

/** The names of the shared volumes that a group uses. */
export function attachedVolumes({ resources }: Pick<GroupConfig, "resources">): string[] {
  return resources.flatMap((each) => each.kind === "attachment" ? [each.volume] : []);
}

/** The group, or the instances of the group, that use a shared volume. */
export function usersOf(groups: readonly GroupConfig[], volume: string): GroupConfig[] {
  return groups.filter((group) => attachedVolumes(group).includes(volume));
}

/** The volumes that a node can serve to its clients, from a replica or through an attachment. */
export function volumesServedOn({ volumes, groups }: Config, node: string): VolumeConfig[] {
  return volumes.filter(({ name, replicas }) =>
    replicas.some((replica) => replica.node === node) ||
    usersOf(groups, name).some(({ candidates }) => candidates.includes(node))
  );
}
