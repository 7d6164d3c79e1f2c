/** Completes the shared volumes that replace DRBD's dual-primary mode. */

import type { Draft } from "./draft.ts";
import { tomlTable } from "./toml.ts";

/** How a shared volume differs from two Primaries. */
export const ONE_PRIMARY = "the volume has shared = true: one node is Primary, and the other " +
  "forwards its requests. To write on both nodes, mount OCFS2 in a group with everywhere = true; " +
  "GFS2 and clustered LVM are not supported. Remove the key if only one node needs the volume";

/** Lists the remaining steps, and makes a volume ordinary if it cannot be shared and need not be. */
export function finishSharedVolumes({ volumes, groups, cluster, open }: Draft): void {
  for (const volume of volumes.filter(({ shared }) => shared)) {
    const { name, settings } = volume;
    if (groups.some((group) => group.everywhere && group.volumes.has(volume))) {
      open.add(
        `if OCFS2 on volume ${name} used Pacemaker's cluster stack, convert it after the agents ` +
          `have started: bascule volume fsck ${name} -- tunefs.ocfs2 --update-cluster-stack. ` +
          "fcntl locks then apply only within each node. If the service o2cb is enabled, disable it",
      );
    } else if (cluster.quorum === "survivor" || settings.get("protocol") === '"A"') {
      volume.shared = false;
      open.add(
        `shared = true was left out of volume ${name}, because it is not possible with protocol A ` +
          'or quorum = "survivor"',
      );
    }
  }
}

/** The table `[ocfs2]`, if a group needs it. */
export function ocfs2Lines({ groups, nodes }: Draft): string[] {
  const users = groups.filter(({ everywhere, volumes }) => everywhere && volumes.size > 0);
  const numbers = nodes.filter((node) => users.some((group) => group.canRunOn(node)))
    .map(({ name }, index) => [name, `${index + 1}`] as const);
  return numbers.length === 0 ? [] : ["", "[ocfs2]", `nodes = ${tomlTable(numbers)}`];
}
