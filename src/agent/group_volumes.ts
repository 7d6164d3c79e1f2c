/** Connects the groups of an agent to its volumes. */
import type { ReadonlyState } from "../cluster/queries.ts";
import type { GroupsPorts } from "./groups/groups_ports.ts";
import type { VolumePorts } from "./groups/volume_control.ts";
import { promote } from "./volumes/record_orders.ts";
import type { ClusterPorts } from "./cluster_shell.ts";
import type { Groups } from "./groups/groups.ts";
import type { Volumes } from "./volumes/volumes.ts";

/** The arguments are functions, because the groups are created before the volumes and the core. */
export function volumePortsOf(
  volumes: () => Volumes,
  state: () => ReadonlyState,
): VolumePorts & Pick<GroupsPorts, "sweepDevices" | "vacate"> {
  return {
    promote: (volume, record) => promote(state(), volumes(), volume, record),
    demote: (volume, forced) => volumes().demote(volume, forced),
    flush: (volume) => volumes().flush(volume),
    prepareLink: (volume) => volumes().prepareLink(volume),
    health: (volume) => volumes().health(volume),
    device: (volume) => volumes().device(volume),
    attachment: (volume, epoch) => volumes().attachments.of(volume)!.control(epoch),
    sweepDevices: (spared) => volumes().sweepDevices(spared),
    vacate: (address) => volumes().vacate(address),
  };
}

/** Passes the lease of a group to its volumes, and then to its resources. */
export function passLease(
  groups: Groups,
  volumes: Volumes,
  ...[group, epoch, until, kept, forVolumes]: Parameters<ClusterPorts["lease"]>
): void {
  for (const volume of groups.volumesOf(group)) volumes.lease(volume, epoch, forVolumes);
  volumes.attachments.lease(group, epoch, until);
  groups.lease(group, until, kept);
}
