/** What a new configuration means for the volumes of an existing group. */
import type { Config, GroupConfig } from "../types.ts";
import { attachedVolumes } from "./shared.ts";
import { ownVolumes } from "./volume_sets.ts";

/** The step of one group from the running configuration to the next. */
export interface GroupTransition {
  /** The group in the next configuration, unless it is removed. */
  readonly next: GroupConfig | undefined;
  readonly gains: readonly string[];
  readonly loses: readonly string[];
  /**
   * The group cannot continue in its epoch. An attachment is admitted for a whole epoch, and the
   * epochs of two groups determine which of them used a volume last.
   */
  readonly stops: boolean;
}

/** Compares a group of the running configuration with its successor. */
export function transitionOf(running: Config, pushed: Config, group: GroupConfig): GroupTransition {
  const next = pushed.groups.find(({ name }) => name === group.name);
  const [before, after] = [ownVolumes(group), next ? ownVolumes(next) : []];
  const gains = after.filter((volume) => !before.includes(volume));
  const loses = before.filter((volume) => !after.includes(volume));
  const stops = next === undefined ||
    attachedVolumes(group).sort().join() !== attachedVolumes(next).sort().join() ||
    gains.some((volume) => groupWithVolume(running, volume)) ||
    loses.some((volume) => groupWithVolume(pushed, volume));
  return { next, gains, loses, stops };
}

/** The name of the group that runs the Primary of a volume, if there is one. */
export function groupWithVolume({ groups }: Config, volume: string): string | undefined {
  return groups.find(({ resources }) =>
    resources.some((each) => each.kind === "volume" && each.volume === volume)
  )?.name;
}

/** The groups that are removed, that change their volumes, or that lose a candidate. */
export function affectedGroups(running: Config, pushed: Config): Map<string, GroupTransition> {
  return new Map(running.groups.flatMap((group) => {
    const step = transitionOf(running, pushed, group);
    const isAffected = step.stops || step.gains.length + step.loses.length > 0 ||
      group.candidates.some((node) => !step.next!.candidates.includes(node));
    return isAffected ? [[group.name, step] as const] : [];
  }));
}
