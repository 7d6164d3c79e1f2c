/** Derives the settings of a volume's block device from the configuration. */
import { deviceLink } from "../../config/sections/volumes.ts";
import type { Config, VolumeConfig } from "../../config/types.ts";
import type { DeviceIdentity } from "./device_owner.ts";
import type { VolumeWorker } from "../../dataplane/control/handle.ts";

/** Least time for a new connection, in milliseconds. After it new requests to a dead agent fail. */
const RECONNECT = 10_000;

/** Which device, of what. */
export interface KernelDeviceSettings extends DeviceIdentity {
  /** `/dev/nbdN`, or "auto" for any that is free. */
  readonly device: string;
  /** Devices that other volumes ask for by name. */
  readonly reserved: readonly string[];
  /** Leads to the device for as long as it is this volume's. */
  readonly link: string;
  /** How long the kernel lets requests wait for a connection in place of a broken one, milliseconds. */
  readonly reconnect: number;
  /** The volume is shared, so its sectors must have the same size on every node. */
  readonly shared?: true;
}

/** What a configuration says of the device of a volume on a node; null: it has none. */
export function deviceSettings(
  { cluster, paths, volumes }: Config,
  node: string,
  { name, device, shared }: VolumeConfig,
): KernelDeviceSettings | null {
  if (device === undefined) return null;
  return {
    cluster: cluster.name,
    node,
    state: paths.state,
    volume: name,
    device,
    reserved: volumes.flatMap((each) => each.device ?? []).filter((each) => each !== "auto"),
    link: deviceLink(paths.runtime, name),
    reconnect: Math.max(RECONNECT, cluster.deadtime),
    ...(shared && { shared: true }),
  };
}

/** The Worker that serves a device: that of a replica, or that of a relay. */
export type DeviceServer = Pick<VolumeWorker, "adopt"> & Partial<Pick<VolumeWorker, "ready">>;
