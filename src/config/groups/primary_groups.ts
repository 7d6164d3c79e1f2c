/** Generates the group that runs the Primary of each shared volume. */
import type { PrimaryPlacement } from "../sections/sharing.ts";
import { attachedVolumes, primaryGroupName } from "../constraints/shared.ts";
import type { GroupConfig } from "../types.ts";
import { times } from "./resource_context.ts";

/** Appends a group for each shared volume that is in use, and orders its users after it. */
export function withPrimaryGroups(
  groups: readonly GroupConfig[],
  placementOf: (volume: string) => PrimaryPlacement,
): GroupConfig[] {
  const primaries = new Map<string, GroupConfig>();
  const users = groups.map((group) => {
    for (const resource of group.resources.filter((each) => each.kind === "attachment")) {
      // The `health` of an attachment concerns the node that uses it, and not the Primary.
      const { volume, startTimeout, stopTimeout, restarts, restartWindow } = resource;
      const limits = { ...times(false), startTimeout, stopTimeout, restarts, restartWindow };
      primaries.set(volume, {
        name: primaryGroupName(volume),
        ...placementOf(volume),
        failureTimeout: group.failureTimeout,
        ping: [],
        resources: [{ kind: "volume", id: `volume:${volume}`, ...limits, volume }],
      });
    }
    const earlier = attachedVolumes(group).map(primaryGroupName);
    return earlier.length === 0 ? group : { ...group, after: [...group.after ?? [], ...earlier] };
  });
  return [...users, ...primaries.values()];
}
