/** The types of a group's resources in a validated configuration. */
import type { O2cbConfig } from "./ocfs2_types.ts";

/** One resource. `id` is unique within the cluster. */
export type ResourceConfig =
  | VolumeResource
  | AttachmentResource
  | MountResource
  | IpResource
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

/** Common to all kinds. Durations in milliseconds. */
export interface ResourceBase {
  /** As in status: `volume:data`, `ip:192.0.2.3/24`, `process:web`. */
  readonly id: string;
  readonly startTimeout: number;
  readonly stopTimeout: number;
  /** 0: not monitored. */
  readonly monitorInterval: number;
  readonly monitorTimeout: number;
  /** Consecutive failed health checks after which the resource has failed. Absent means 1. */
  readonly fall?: number;
  /** Consecutive successful health checks after which it is running. Absent means 1. */
  readonly rise?: number;
  /** Restarts in place allowed within `restartWindow` before the group fails on this node. */
  readonly restarts: number;
  readonly restartWindow: number;
}

/** `"container:NAME"`. */
export interface ContainerResource extends ResourceBase {
  readonly kind: "container";
  /** What its engine knows it by. */
  readonly name: string;
  /** A name or a path; default: podman where that is installed, else docker. */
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

/** `"volume:NAME"`: the volume is Primary and its export served. */
export interface VolumeResource extends ResourceBase {
  readonly kind: "volume";
  readonly volume: string;
}

/** `"volume:NAME"` of a shared volume: the node's export and device forward to the Primary. */
export interface AttachmentResource extends ResourceBase {
  readonly kind: "attachment";
  readonly volume: string;
}

/** `"mount:/PATH"` or a table. */
export interface MountResource extends ResourceBase {
  readonly kind: "mount";
  /** The mount point. */
  readonly path: string;
  /** The block device or a link to it. For a bind mount, the source directory or file. */
  readonly device: string;
  /** Whose device that is; absent: no volume's. */
  readonly volume?: string;
  /** When it is checked before it is mounted; absent: when it says that it has errors. */
  readonly fsck?: "always" | "never";
  /** Of the file system; default: what mount(8) finds. */
  readonly type?: string;
  /** As for `mount -o`. */
  readonly options?: string;
  /** Present if several nodes mount the file system at once. */
  readonly ocfs2?: O2cbConfig;
}

/** `"ip:ADDRESS/PREFIX"` or a table with `interface`. */
export interface IpResource extends ResourceBase {
  readonly kind: "ip";
  readonly address: string;
  readonly prefix: number;
  readonly family: 4 | 6;
  /** One name, or one by node. Default: the interface that has an address in the same network. */
  readonly interface?: string | Readonly<Record<string, string>>;
  /** A whole label such as `eth0:web`, or only the part after the colon. */
  readonly label?: string;
  /** The virtual MAC address, in lower case. */
  readonly mac?: string;
  /** The number of announcements that immediately follow a start. */
  readonly announceCount?: number;
  /** The longest time between two announcements. */
  readonly announceInterval?: number;
}

/** `"route:NETWORK via GATEWAY"` or a table. It has a gateway, an interface or both. */
export interface RouteResource extends ResourceBase {
  readonly kind: "route";
  /** `ADDRESS/PREFIX`. */
  readonly destination: string;
  readonly gateway?: string;
  readonly interface?: NonNullable<IpResource["interface"]>;
  readonly source?: string;
  readonly metric?: number;
  /** Absent means the main table. */
  readonly table?: number;
}

/** `"systemd:UNIT"`. */
export interface SystemdResource extends ResourceBase {
  readonly kind: "systemd";
  /** With its suffix: `nginx.service`. */
  readonly unit: string;
}

/** `"lsb:NAME"` or a table with `script`: an init script. */
export interface LsbResource extends ResourceBase {
  readonly kind: "lsb";
  /** Absolute path. */
  readonly script: string;
}

/** `"heartbeat:SCRIPT::ARG::ARG"`, as in Heartbeat's haresources. */
export interface HeartbeatResource extends ResourceBase {
  readonly kind: "heartbeat";
  /** A file name. */
  readonly script: string;
  readonly args: readonly string[];
  /** Default: Heartbeat's directory of scripts, then that of the init scripts. */
  readonly directory?: string;
}

/** `"ocf:PROVIDER:AGENT"` or a table with parameters. */
export interface OcfResource extends ResourceBase {
  readonly kind: "ocf";
  readonly provider: string;
  readonly agent: string;
  /** What the agent knows this resource by. */
  readonly name: string;
  readonly parameters: Readonly<Record<string, string>>;
  /** How thorough a monitor is: 0, 10 or 20. */
  readonly checkLevel: number;
  /** Actions whose timeout the file leaves to the agent's meta-data: the one here is only the most. */
  readonly advised?: readonly ("start" | "stop" | "monitor")[];
  /** Its agent can promote, and serves without that. */
  readonly unpromoted?: true;
}

/** A child that the agent supervises itself. */
export interface ProcessResource extends ResourceBase {
  readonly kind: "process";
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly directory?: string;
  readonly user?: string;
  /** Exit code 0 means healthy. */
  readonly health?: readonly string[];
  /** Number of the signal that asks it to end; default: TERM. */
  readonly stopSignal?: number;
}

/** Three commands in the manner of a resource script. */
export interface CommandResource extends ResourceBase {
  readonly kind: "command";
  readonly start: readonly string[];
  readonly stop: readonly string[];
  /**
   * Exit 0: running, 3 or 7: not running, anything else: failed. 1 or 2 after a stop that failed: stopped, if
   * its processes were seen and none is left.
   */
  readonly status?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly directory?: string;
  readonly user?: string;
  /** Number of the signal for what the stop command leaves running; default: that runs on. */
  readonly stopSignal?: number;
}
