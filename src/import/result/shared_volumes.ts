/** Completes the shared volumes that replace DRBD's dual-primary mode. */

import { CLUSTER_FILE_SYSTEMS } from "../../config/lock_types.ts";
import type { Draft } from "./draft.ts";
import { tomlTable } from "./toml.ts";

/** How a shared volume differs from two Primaries. */
export const ONE_PRIMARY = "the volume has shared = true: one node is Primary, and the other " +
  "forwards its requests. To write on both nodes, mount OCFS2 or GFS2 in a group with " +
  "everywhere = true; clustered LVM is not supported. Remove the key if only one node needs the volume";

/** Lists the remaining steps, and makes a volume ordinary if it cannot be shared and need not be. */
export function finishSharedVolumes({ volumes, groups, cluster, notes }: Draft): void {
  for (const volume of volumes.filter(({ shared }) => shared)) {
    const { name, settings } = volume;
    const user = groups.find((group) => group.everywhere && group.volumes.has(volume));
    if (user !== undefined && volume.holdsGfs2) {
      user.settings.set("on_stop_failure", '"self-fence"');
      cluster.watchdog ??= "/dev/watchdog";
      notes.failover.add(
        `GFS2 on volume ${name} needs no conversion, but its fcntl locks will fail unless it is ` +
          "mounted with localflocks. A node that loses the volume is reset, so check the watchdog " +
          `${cluster.watchdog} on every node. If the service dlm is enabled, disable it and reboot ` +
          "the node",
      );
    } else if (user !== undefined) {
      notes.failover.add(
        `if OCFS2 on volume ${name} used Pacemaker's cluster stack, convert it after the agents ` +
          `have started: bascule volume fsck ${name} -- tunefs.ocfs2 --update-cluster-stack. ` +
          "fcntl locks then apply only within each node. If the service o2cb is enabled, disable it",
      );
    } else if (cluster.quorum === "survivor" || settings.get("protocol") === '"A"') {
      volume.shared = false;
      notes.failover.add(
        `shared = true was left out of volume ${name}, because it is not possible with protocol A ` +
          'or quorum = "survivor"',
      );
    }
  }
}

/** The tables `[ocfs2]` and `[gfs2]`, if a group needs them. */
export function lockLines({ groups, nodes }: Draft): string[] {
  return CLUSTER_FILE_SYSTEMS.flatMap((type) => {
    const users = groups.filter(({ everywhere, volumes }) =>
      everywhere && [...volumes].some(({ holdsGfs2 = false }) => holdsGfs2 === (type === "gfs2"))
    );
    const numbers = nodes.filter((node) => users.some((group) => group.canRunOn(node)))
      .map(({ name }, index) => [name, `${index + 1}`] as const);
    return numbers.length === 0 ? [] : ["", `[${type}]`, `nodes = ${tomlTable(numbers)}`];
  });
}
