/**
 * The resources that a lab cluster runs, and its configuration.
 *
 * @module
 */
import { isClusterFileSystem } from "../../src/config/lock_types.ts";
import type { Debian, System } from "./debian.ts";
import type { Policy } from "./installed_image.ts";

/** The virtual IP address of group web. */
export const VIRTUAL_ADDRESS = "10.89.0.10";
/** Long timeouts, because programs start slowly without hardware virtualization. */
export const SLOW = 'start_timeout = "3m", stop_timeout = "1m", monitor_timeout = "1m", ' +
  'monitor_interval = "1m"';
/**
 * Reduces the agent's load. With real-time priority, it would starve the many services of an
 * installed guest.
 */
const LOW_LOAD_SETTINGS = 'keepalive = "3s"\nrealtime = false';

/** A cluster with one volume, mounted on /srv by group web. */
export interface Plan {
  /** With OCFS2 or GFS2, the volume is shared, and the group runs on both servers without an address. */
  readonly type: "ext4" | "xfs" | "btrfs" | "ocfs2" | "gfs2";
  readonly sizeMiB: number;
  /** The memory of each server, by default 512 MiB. */
  readonly memoryMiB?: number;
  /** The processors of each server under QEMU; default: 1. */
  readonly processors?: number;
  /** Gives each server an additional disk, /dev/vdd, of the same size as the volume's disk. */
  readonly spareDisk?: boolean;
  /** Whether minimal guests use the settings of installed ones, which need less processor time. */
  readonly lowLoad?: boolean;
  /** The cluster's deadtime in seconds. */
  readonly deadtime: number;
  /** The interval of heartbeats in seconds. The default is 1, unless the load must be low. */
  readonly keepalive?: number;
  /** The volume's timeouts, in TOML. The default is a long replication timeout. */
  readonly timeouts?: string;
  /** The group's resources between its volume and its address, in TOML. */
  readonly resources: readonly string[];
  /** The path of the snapshot store on each server. */
  readonly store?: string;
  /** More tables of the configuration, in TOML. */
  readonly tables?: string;
  /** The contents of files to create on every guest, by path. */
  readonly files: Readonly<Record<string, string>>;
  /** Debian packages to add to the standard image. */
  readonly packages: readonly string[];
  /** Further programs that the trial runs on the host. */
  readonly tools?: readonly string[];
  /** Guests are installations of this release by `guest/install.sh`, and `packages` is not used. */
  readonly installed?: Debian;
  /** The security policy that installed guests enforce. */
  readonly policy?: Policy;
  /** Arguments for the kernels of minimal guests. */
  readonly kernelArguments?: readonly string[];
  /** The witness runs this system under QEMU, whatever the data nodes run. */
  readonly witness?: System;
  /** The second data node runs this system under QEMU. */
  readonly node2?: System;
  /**
   * The guests get only bascule's Debian package, in /usr/local/bin. The trial installs and
   * configures it.
   */
  readonly fresh?: boolean;
  /**
   * With `fresh`, the machines get the executable instead of the package, which is slow to build.
   */
  readonly unpackaged?: boolean;
  /** A bash script that each server runs before its agent starts. */
  readonly setUp?: string;
  /** A fixed NBD device for the volume, for resources that refer to it by path. */
  readonly device?: string;
  /** Set if a script or resource agent mounts the device, instead of a `mount` resource. */
  readonly ownMount?: boolean;
  /** Set if one of `resources` adds the virtual IP address. */
  readonly ownAddress?: boolean;
}

/** The basic plan: a process, and a systemd unit whose working directory is on the volume. */
export const PLAIN: Plan = {
  type: "ext4",
  sizeMiB: 32,
  deadtime: 10,
  resources: [
    '"mount:/srv"',
    '{ kind = "process", name = "app", command = ["/bin/sleep", "infinity"] }',
    `{ kind = "systemd", unit = "web", ${SLOW} }`,
  ],
  files: {
    "/etc/systemd/system/web.service":
      "[Service]\nWorkingDirectory=/srv\nExecStart=/usr/bin/tail -f /dev/null\n",
  },
  packages: [],
};

/** Returns the configuration file that all nodes use. */
export function configuration(plan: Plan): string {
  const { type, sizeMiB, deadtime, resources, device, ownAddress, installed, store } = plan;
  const { keepalive = 1, tables = "", timeouts = 'timeout = "30s"' } = plan;
  const more = store === undefined ? "" : `, store = "${store}"`;
  const isShared = isClusterFileSystem(type);
  return `
[cluster]
name = "lab"
key_file = "/etc/bascule/key"
${installed || plan.lowLoad ? LOW_LOAD_SETTINGS : `keepalive = "${1000 * keepalive}ms"`}
deadtime = "${deadtime}s"
quorum = "majority"
${type === "gfs2" ? 'watchdog = { device = "/run/watchdog", timeout = "1m" }' : ""}
[nodes.node1]
links = ["udp://10.89.0.1:6940", "udp://10.89.1.1:6940"]
[nodes.node2]
links = ["udp://10.89.0.2:6940", "udp://10.89.1.2:6940"]
[nodes.witness]
witness = true
links = ["udp://10.89.0.3:6940", "udp://10.89.1.3:6940"]
[volumes.data]
size = "${sizeMiB}MiB"
${timeouts}
${isShared ? 'shared = true\nprefer = ["node1"]' : ""}
${device === undefined ? "" : `device = "${device}"`}
resync = { stall = "1m" }
[volumes.data.replicas]
node1 = { disk = "/dev/vdc", address = "10.89.1.1:6941"${more} }
node2 = { disk = "/dev/vdc", address = "10.89.1.2:6941"${more} }
${tables}
[groups.web]
${isShared ? "everywhere = true" : 'prefer = ["node1"]'}
${type === "gfs2" ? 'on_stop_failure = "self-fence"' : ""}
resources = [
  "volume:data",
  ${resources.join(",\n  ")},
  ${ownAddress || isShared ? "" : `"ip:${VIRTUAL_ADDRESS}/24",`}
]
`;
}
