/** Gives the resources of a group access to its volumes and attachments. */
import type { GroupRecord } from "../../protocol/messages.ts";
import type { Health, VolumeControl, VolumeDevice } from "../../resource/kind.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import { replicaWait } from "../../config/constraints/resource_times.ts";
import { isPrimaryGroup } from "../../config/constraints/shared.ts";
import { takenExport } from "../network/taken_ports.ts";

/** The volume operations that the agent provides to groups. */
export interface VolumePorts {
  /**
   * Makes a volume Primary in the epoch of this record. On failure, the promise rejects with the
   * reason.
   */
  promote(volume: string, record: GroupRecord): Promise<void>;
  /**
   * Makes a volume Secondary. `clean` means that its requests were drained and every in-sync
   * replica was flushed.
   */
  demote(volume: string, forced: boolean): Promise<{ clean: boolean }>;
  /** See `VolumeControl.flush`. */
  flush?(volume: string): Promise<void>;
  /** See `VolumeControl.prepareLink`. */
  prepareLink?(volume: string): void;
  /** Returns the current health of a volume. */
  health(volume: string): Health;
  /** Returns the kernel device of a volume, if one is configured. */
  device?(volume: string): VolumeDevice | null;
  /** The node's attachment to a shared volume. `epoch` returns that of the group's start. */
  attachment?(volume: string, epoch: () => number): VolumeControl;
}

/** Controls one volume of a group. `started` returns the record of the group's last start. */
export function volumeControl(
  ports: VolumePorts,
  volumes: Config["volumes"],
  { group, volume, node }: { group: string; volume: string; node: string },
  started: () => GroupRecord | null,
): VolumeControl {
  const record = () => {
    const found = started();
    if (found === null) throw new Error(`group ${group} has not been assigned to ${node}`);
    return found;
  };
  const isShared = volumes.some(({ name, shared }) => name === volume && shared);
  const common = { replicaWait: replicaWait(volumes, volume) };
  if (!isShared || isPrimaryGroup(group)) {
    const hasPort = volumes.some((each) => each.name === volume && each.export.tcp);
    return {
      ...common,
      ...(hasPort && { takenPort: () => takenPort(ports, volumes, volume) }),
      promote: () => ports.promote(volume, record()),
      demote: (forced) => ports.demote(volume, forced),
      flush: async () => await ports.flush?.(volume),
      prepareLink: () => ports.prepareLink?.(volume),
      health: () => ports.health(volume),
      // The device of a shared volume must outlive the Primary.
      device: () => isShared ? null : ports.device?.(volume) ?? null,
    };
  }
  // The resources are created before the attachments are.
  const attachment = () => ports.attachment!(volume, () => record().epoch);
  return {
    ...common,
    promote: (signal) => attachment().promote(signal),
    openReadOnly: (signal) => attachment().openReadOnly!(signal),
    inherit: () => attachment().inherit!(),
    demote: (forced, signal) => attachment().demote(forced, signal),
    health: () => attachment().health(),
    device: () => attachment().device!(),
    writers: () => attachment().writers!(),
    abandon: () => attachment().abandon!(),
  };
}

/** The volumes whose devices a group can adopt. */
export function deviceVolumes({ name, resources }: GroupConfig): string[] {
  if (isPrimaryGroup(name)) return [];
  return resources.flatMap((each) =>
    each.kind === "volume" || each.kind === "attachment" ? [each.volume] : []
  );
}

/** Describes the port of an export if another program has it. A Secondary listens on no port. */
export function takenPort(
  ports: Pick<VolumePorts, "health">,
  volumes: Config["volumes"],
  volume: string,
): Promise<string | null> {
  return takenExport(volumes, volume, (each) => ports.health(each).state !== "stopped");
}
