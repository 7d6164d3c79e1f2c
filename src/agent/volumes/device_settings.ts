/** Derives the settings of a volume's block device from the configuration. */
import { deviceLink } from "../../config/sections/volumes.ts";
import type { Config, VolumeConfig } from "../../config/types.ts";
import type { DeviceIdentity } from "../../disk/device_owner.ts";
import type { VolumeWorker } from "../../dataplane/control/handle.ts";

/**
 * The minimum time that the kernel waits for a reconnection, in milliseconds. After it, new
 * requests to a dead agent fail.
 */
const RECONNECT = 10_000;

/** The settings of one volume's kernel device. */
export interface KernelDeviceSettings extends DeviceIdentity {
  /** The configured device: `/dev/nbdN`, or "auto" to use any free device. */
  readonly device: string;
  /** The devices that other volumes are explicitly configured to use. */
  readonly reserved: readonly string[];
  /** The symbolic link that points to the device while it belongs to this volume. */
  readonly link: string;
  /**
   * Milliseconds for which the kernel queues requests while a broken connection is being replaced.
   */
  readonly reconnect: number;
  /** The volume is shared, so its sectors must have the same size on every node. */
  readonly shared?: true;
}

/** Returns the settings of a volume's device on a node, or null if no device is configured. */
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
