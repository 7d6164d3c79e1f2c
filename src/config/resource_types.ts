/** The types of a group's resources in a validated configuration. */
import type { HealthConfig } from "./endpoint_types.ts";
import type { LockNetwork, O2cbConfig } from "./lock_types.ts";
import type { ProviderConfig } from "./provider_types.ts";

/** One resource. `id` is unique within the cluster. */
export type ResourceConfig =
  | VolumeResource
  | AttachmentResource
  | MountResource
  | IpResource
  | ExternalResource
  | RouteResource
  | ProcessResource
  | CommandResource
  | SystemdResource
  | LsbResource
  | HeartbeatResource
  | OcfResource
  | ContainerResource
  | ComposeResource
  | VmResource;

/** The fields that all resource kinds share. Durations are in milliseconds. */
export interface ResourceBase {
  /** The name that the status shows, such as `volume:data`, `ip:192.0.2.3/24` or `process:web`. */
  readonly id: string;
  readonly startTimeout: number;
  readonly stopTimeout: number;
  /** The interval between health checks. 0 disables them. */
  readonly monitorInterval: number;
  readonly monitorTimeout: number;
  /** Consecutive failed health checks after which the resource has failed. Absent means 1. */
  readonly fall?: number;
  /** Consecutive successful health checks after which it is running. Absent means 1. */
  readonly rise?: number;
  /** The key `health`, except for the command of a `process`, which is part of its start. */
  readonly healthCheck?: HealthConfig;
  /**
   * How often the resource may be restarted within `restartWindow` before the group fails on this
   * node.
   */
  readonly restarts: number;
  readonly restartWindow: number;
}

/** A Podman or Docker container, written as `"container:NAME"`. */
export interface ContainerResource extends ResourceBase {
  readonly kind: "container";
  /** The name of the container in its engine. */
  readonly name: string;
  /**
   * The name or path of the engine. The default is podman if it is installed, and otherwise docker.
   */
  readonly engine?: string;
}

/** `"compose:NAME"`: a Compose project. */
export interface ComposeResource extends ResourceBase, Pick<ContainerResource, "engine"> {
  readonly kind: "compose";
  readonly name: string;
  /** The Compose files, in the order in which they are merged. */
  readonly files: readonly string[];
  /** The Compose program and its options. By default it is chosen to suit the engine. */
  readonly command?: readonly string[];
}

/** `"vm:NAME"`: a libvirt domain. */
export interface VmResource extends ResourceBase {
  readonly kind: "vm";
  readonly name: string;
  /** The path of the domain's XML file. */
  readonly xml: string;
  /** Where the TPM state and the UEFI variables are replicated. */
  readonly state?: { readonly volume: string } | { readonly directory: string };
  /** Absent if the guest moves by a shutdown and a boot. */
  readonly migration?: MigrationSettings;
}

/** How a virtual machine migrates. In `uri` and `options`, `{node}` stands for the target. */
export interface MigrationSettings {
  readonly uri: string;
  readonly timeout: number;
  /** Further options of `virsh migrate`. */
  readonly options: readonly string[];
}

/**
 * A volume, written as `"volume:NAME"`. While it runs, the local replica is Primary and is
 * exported.
 */
export interface VolumeResource extends ResourceBase {
  readonly kind: "volume";
  readonly volume: string;
}

/** `"volume:NAME"` of a shared volume: the node's export and device forward to the Primary. */
export interface AttachmentResource extends ResourceBase {
  readonly kind: "attachment";
  readonly volume: string;
}

/** A mounted file system, written as `"mount:/PATH"` or as a table. */
export interface MountResource extends ResourceBase {
  readonly kind: "mount";
  /** The mount point. */
  readonly path: string;
  /** The block device or a link to it. For a bind mount, the source directory or file. */
  readonly device: string;
  /** The volume that provides `device`, if any. */
  readonly volume?: string;
  /**
   * Whether fsck runs before mounting. By default it runs only if the file system is marked as
   * having errors.
   */
  readonly fsck?: "always" | "never";
  /** Present if the agent does not flush the file system while it is mounted. */
  readonly flush?: false;
  /** The file system type. By default, mount(8) detects it. */
  readonly type?: string;
  /** The options that are passed to `mount -o`. */
  readonly options?: string;
  /** Present if several nodes mount OCFS2 at once. */
  readonly ocfs2?: O2cbConfig;
  /** Present if several nodes mount GFS2 at once. */
  readonly gfs2?: LockNetwork;
}

/** A virtual IP address, written as `"ip:ADDRESS/PREFIX"` or as a table. */
export interface IpResource extends ResourceBase {
  readonly kind: "ip";
  readonly address: string;
  readonly prefix: number;
  readonly family: 4 | 6;
  /**
   * One interface name, or one per node. The default is the interface that has an address in the
   * same network.
   */
  readonly interface?: string | Readonly<Record<string, string>>;
  /** A whole label such as `eth0:web`, or only the part after the colon. */
  readonly label?: string;
  /** The virtual MAC address, in lower case. */
  readonly mac?: string;
  /** The number of announcements that immediately follow a start. */
  readonly announceCount?: number;
  /** The longest time between two announcements. */
  readonly announceInterval?: number;
  /** Present if a start does not check whether another machine has the address. */
  readonly probe?: false;
  readonly provider?: ProviderConfig;
  /** The AWS route tables that lead to the address. */
  readonly routeTables?: readonly string[];
}

/** An address or a DNS name that leads to a node without being on one of its interfaces. */
export interface ExternalResource extends ResourceBase {
  readonly kind: "external";
  readonly address: string;
  readonly provider: ProviderConfig;
}

/** A resource whose address a provider must point at the active node. */
export type ProvidedResource = ExternalResource | IpResource & Pick<ExternalResource, "provider">;

/** Whether a resource uses one of `[providers]`. The `provider` of an OCF agent is unrelated. */
export function isProvided(resource: ResourceConfig): resource is ProvidedResource {
  return resource.kind === "external" || resource.kind === "ip" && resource.provider !== undefined;
}

/** `"route:NETWORK via GATEWAY"` or a table. It has a gateway, an interface or both. */
export interface RouteResource extends ResourceBase {
  readonly kind: "route";
  /** The destination network, in the form `ADDRESS/PREFIX`. */
  readonly destination: string;
  readonly gateway?: string;
  readonly interface?: NonNullable<IpResource["interface"]>;
  readonly source?: string;
  readonly metric?: number;
  /** Absent means the main table. */
  readonly table?: number;
  /** Another group has a route to this destination with the metric 0. */
  readonly isBehindZero?: true;
}

/** A systemd unit, written as `"systemd:UNIT"`. */
export interface SystemdResource extends ResourceBase {
  readonly kind: "systemd";
  /** The full name of the unit, such as `nginx.service`. */
  readonly unit: string;
}

/** An init script, written as `"lsb:NAME"` or as a table with `script`. */
export interface LsbResource extends ResourceBase {
  readonly kind: "lsb";
  /** The absolute path of the script. */
  readonly script: string;
}

/**
 * A Heartbeat resource script, written as `"heartbeat:SCRIPT::ARG::ARG"` like an entry of
 * haresources.
 */
export interface HeartbeatResource extends ResourceBase {
  readonly kind: "heartbeat";
  /** The file name of the script, without a directory. */
  readonly script: string;
  readonly args: readonly string[];
  /**
   * The script's directory. By default, Heartbeat's script directory is searched, and then that of
   * the init scripts.
   */
  readonly directory?: string;
}

/**
 * A resource that an OCF resource agent manages, written as `"ocf:PROVIDER:AGENT"` or as a table.
 */
export interface OcfResource extends ResourceBase {
  readonly kind: "ocf";
  readonly provider: string;
  readonly agent: string;
  /** The instance name that is passed to the resource agent. */
  readonly name: string;
  readonly parameters: Readonly<Record<string, string>>;
  /** The paths of the files that hold the values of further parameters. */
  readonly parameterFiles?: Readonly<Record<string, string>>;
  /** The depth of the monitor action (OCF_CHECK_LEVEL): 0, 10 or 20. */
  readonly checkLevel: number;
  /**
   * The actions without a configured timeout. They use the timeout that the resource agent's
   * metadata recommends, and this resource's timeout is only an upper limit.
   */
  readonly advised?: readonly ("start" | "stop" | "monitor")[];
  /** Confirms that a promotable resource agent provides its service without being promoted. */
  readonly unpromoted?: true;
}

/** A child process that the agent supervises directly. */
export interface ProcessResource extends ResourceBase {
  readonly kind: "process";
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** The paths of the files that hold the values of further variables. */
  readonly environmentFiles?: Readonly<Record<string, string>>;
  readonly directory?: string;
  readonly user?: string;
  /** The health check command. Exit code 0 means healthy. */
  readonly health?: readonly string[];
  /** The number of the signal that stops the process. The default is SIGTERM. */
  readonly stopSignal?: number;
}

/** A service that is controlled by start, stop and status commands, like an init script. */
export interface CommandResource extends ResourceBase {
  readonly kind: "command";
  readonly start: readonly string[];
  readonly stop: readonly string[];
  /**
   * The status command. Exit code 0 means running, 3 or 7 not running, and any other code failed.
   * After a failed stop, 1 or 2 also means stopped if the service's processes were tracked and none
   * remains.
   */
  readonly status?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** The paths of the files that hold the values of further variables. */
  readonly environmentFiles?: Readonly<Record<string, string>>;
  readonly directory?: string;
  readonly user?: string;
  /**
   * The number of the signal that is sent to processes that survive the stop command. By default
   * they keep running.
   */
  readonly stopSignal?: number;
}
