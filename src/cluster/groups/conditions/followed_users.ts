/**
 * The Primary of a shared volume has no clients of its own. It is placed by the client networks and
 * the ping targets of the groups that use the volume.
 */
import { attachedVolumes, isPrimaryGroup } from "../../../config/constraints/shared.ts";
import type { GroupConfig } from "../../../config/types.ts";
import type { GroupIn, ReadonlyState } from "../../state/cluster_state.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";

/** The group, or the instances of the group, that are attached to a shared volume. */
export function groupsUsing<State extends ReadonlyState>(
  state: State,
  volume: string,
): GroupIn<State>[] {
  return (state.groupOfVolume.get(volume)?.related ?? []).map((name) => state.groups.get(name)!)
    .filter(({ config }) => attachedVolumes(config).includes(volume)) as GroupIn<State>[];
}

/** The users that a Primary follows. Any other group has none. */
export function followedUsers<State extends ReadonlyState>(
  state: State,
  { config, volumes }: ReadonlyGroup,
): GroupIn<State>[] {
  return isPrimaryGroup(config.name) ? groupsUsing(state, volumes[0]!.name) : [];
}

/** The settings by which the candidates of a group are ranked. */
export function rankingConfig(state: ReadonlyState, group: ReadonlyGroup): GroupConfig {
  const ping = followedUsers(state, group)[0]?.config.ping;
  return ping?.length ? { ...group.config, ping } : group.config;
}
