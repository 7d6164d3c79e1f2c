/** Connects the groups of an agent to its volumes. */
import type { ReadonlyState } from "../cluster/queries.ts";
import type { GroupsPorts } from "./groups/groups_ports.ts";
import type { VolumePorts } from "./groups/volume_control.ts";
import { promote } from "./volumes/record_orders.ts";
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
