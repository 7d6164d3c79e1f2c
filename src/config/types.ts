/**
 * The types of a validated configuration. Durations are whole milliseconds, sizes are bytes, and
 * every name refers to a node, volume or group that exists.
 *
 * @module
 */
import type { BackupSettings, OffsiteSettings } from "./backup_types.ts";
import type { CheckUse, DeclaredCheck } from "./check_types.ts";
import type { NotifyConfig } from "./notify_types.ts";
import type { PowerConfig } from "./power_types.ts";
import type { ResourceConfig } from "./resource_types.ts";
import type { HookConfig } from "./hook_types.ts";
import type { GroupEndpoint } from "./endpoint_types.ts";
import type { RehearsalSettings } from "./rehearsal_types.ts";

export type * from "./resource_types.ts";

/** The maximum number of nodes in a cluster. Parts of the protocol depend on this limit. */
export const MAX_NODES = 16;

/**
 * The `deadtime` of every file that bascule writes or shows, in milliseconds. The parser's default is
 * shorter, and cannot change because released files depend on it.
 */
export const USUAL_DEADTIME_MS = 3000;

/** The valid values of `cluster.quorum`. */
export const QUORUM_MODES = ["majority", "fencing", "survivor"] as const;

/**
 * Determines which nodes may make decisions.
 *
 * - `majority`: more than half of the voters.
 * - `fencing`: both nodes of a two-node cluster, or one that has fenced the other.
 * - `survivor`: either of two nodes if its peer is unreachable. A partition causes split brain.
 */
export type QuorumMode = typeof QUORUM_MODES[number];

/** Replication protocol, as DRBD names them: A asynchronous, B memory-synchronous, C synchronous. */
export type ReplicationProtocol = "A" | "B" | "C";

/** A validated `bascule.toml`. All nodes use the same file. */
export interface Config {
  /** Path of the file as the user gave it, for messages. */
  readonly file: string;
  /** SHA-256, hex, of the parsed content; the same on every node that has the same configuration. */
  readonly hash: string;
  /**
   * The SHA-256 of the file's text. Unlike `hash`, it does not depend on the version of bascule.
   */
  readonly textHash?: string;
  readonly cluster: ClusterConfig;
  readonly paths: PathsConfig;
  /** In file order, which is also the order that breaks ties. */
  readonly nodes: readonly NodeConfig[];
  readonly volumes: readonly VolumeConfig[];
  /** A group with `everywhere = true` is replaced by its instances, see `constraints/instances.ts`. */
  readonly groups: readonly GroupConfig[];
  /** The named checks. The key is omitted if there are none. */
  readonly checks?: readonly DeclaredCheck[];
  /** If absent, agents serve their status only on their unix sockets. */
  readonly status?: StatusConfig;
  /** Absent: no node has a UPS. */
  readonly power?: PowerConfig;
  /** Absent: only `cluster.alert` sends notifications. */
  readonly notify?: NotifyConfig;
  /** The hooks. The key is omitted if there are none. */
  readonly hooks?: readonly HookConfig[];
}

/** The settings in `[status]`: where agents serve their status over TCP, and to which clients. */
export interface StatusConfig {
  /** The listening address with its port, such as `0.0.0.0:6940`. */
  readonly listen: string;
  /** Either a wildcard address or a loopback address. */
  readonly host: string;
  readonly port: number;
  /** The networks from which clients may connect. An empty list allows all clients. */
  readonly allow: readonly IpNetwork[];
  /**
   * The host names, in lower case, that browsers may use besides the node names. Subdomains match
   * too.
   */
  readonly names: readonly string[];
}

/** The settings in `[cluster]`. All durations are in milliseconds. */
export interface ClusterConfig {
  readonly name: string;
  readonly keyFile: string;
  readonly keepalive: number;
  /** A node without a heartbeat for this long is late. The default is half of deadtime. */
  readonly warntime: number;
  readonly deadtime: number;
  /**
   * How long a starting agent waits for nodes that it has not heard from. The default is 10 ×
   * deadtime.
   */
  readonly initdead: number;
  /** An unreachable member of the in-sync set is dropped after this time. Default: 10 × deadtime. */
  readonly shrinkAfter: number;
  readonly quorum: QuorumMode;
  /** The interval between pings to each target. The default is 1 s. */
  readonly pingInterval: number;
  /**
   * How long a node must reach more ping targets than the active node before a group moves to it.
   */
  readonly pingSettle: number;
  /** Whether the TCP connections of a virtual IP address end when it moves. The default is true. */
  readonly resetConnections?: boolean;
  /** How long requests in progress may delay the removal of their address. The default is 500 ms. */
  readonly drainTimeout?: number;
  /**
   * In fencing mode, how long a node without groups waits so that its peer can fence first. The
   * default is 5 s.
   */
  readonly fenceDelay: number;
  /**
   * In survivor mode, whether a node that boots alone serves after initdead, even with outdated
   * data. The default is false.
   */
  readonly bootAlone: boolean;
  /** Whether agents request real-time scheduling. The default is true. */
  readonly realtime: boolean;
  /**
   * The command that notifies administrators. The key is omitted if unset, to preserve the
   * configuration hash.
   */
  readonly alert?: BoundedCommand;
  /** Absent if no watchdog is configured. */
  readonly watchdog?: WatchdogConfig;
}

/** The watchdog, which resets a machine whose agent has died or hangs. */
export interface WatchdogConfig {
  /** `/dev/watchdogN`, or a named pipe to a program that acts as a watchdog. */
  readonly device: string;
  /**
   * The milliseconds from the agent's last keepalive to the reset. It is a whole number of seconds.
   */
  readonly timeout: number;
  /** If true, a node that cannot arm the watchdog runs no group. The default is false. */
  readonly required: boolean;
}

/** The directories in `[paths]`. `--state-dir` and `--runtime-dir` override them. */
export interface PathsConfig {
  /** The directory for persistent state, by default `/var/lib/bascule`. */
  readonly state: string;
  /** The directory for sockets, by default `/run/bascule`. */
  readonly runtime: string;
}

/**
 * One heartbeat link. The links at the same position in all nodes' lists share a network, or are
 * the two ends of a serial cable. Only `device` distinguishes a serial link, because adding a type
 * field would change the hash of existing configurations.
 */
export type LinkConfig = UdpLinkConfig | SerialLinkConfig;

/** A link over a network. */
export interface UdpLinkConfig {
  /** The link as written in the file, such as `udp://192.0.2.1:6940`. */
  readonly address: string;
  /** The local address that the node binds. It may be a wildcard. */
  readonly host: string;
  readonly port: number;
  /** Where the other nodes send, if not to that address. Null if they must learn it. */
  readonly reachedAt?: { readonly host: string; readonly port: number } | null;
}

/** A link over a null modem cable. */
export interface SerialLinkConfig {
  /** The link as written in the file, such as `serial:/dev/ttyS0`. */
  readonly address: string;
  readonly device: string;
  /** The speed in bits per second. */
  readonly speed: number;
}

/** The settings in `[nodes.NAME]`. */
export interface NodeConfig {
  readonly name: string;
  /** A witness votes and holds no data. */
  readonly witness: boolean;
  readonly links: readonly LinkConfig[];
  /**
   * The methods for fencing this node, in the order in which they are tried. Empty if it cannot be
   * fenced.
   */
  readonly fence: readonly FenceMethod[];
  /**
   * The combined rate limit of all resyncs and verifications from this node, in bytes per second,
   * or null for none.
   */
  readonly resyncMax: number | null;
}

/** A user-supplied command that the agent runs with a timeout. */
export interface BoundedCommand {
  readonly command: readonly string[];
  /**
   * The milliseconds after which the command is killed and counts as failed. The default is 30 s.
   */
  readonly timeout: number;
}

/** A power device that is controlled by a standard fence agent. */
export interface FenceAgent {
  /** The absolute path of the agent. */
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
  /** Maps the name of a parameter to the file that contains its value. */
  readonly parameterFiles: Readonly<Record<string, string>>;
  /** With `reboot`, the power is switched on again after it was confirmed to be off. */
  readonly action: "off" | "reboot";
  /** Milliseconds for one run of the agent. */
  readonly timeout: number;
  /** Milliseconds between two checks of the device. */
  readonly monitorInterval: number;
}

/**
 * A method of powering off or resetting a node. If it has several devices, all of them must cut the
 * power.
 */
export type FenceMethod = BoundedCommand | FenceAgent | { readonly devices: readonly FenceAgent[] };

/** The commands or agents that a method consists of. */
export function devicesOf(method: FenceMethod): readonly (BoundedCommand | FenceAgent)[] {
  return "devices" in method ? method.devices : [method];
}

/**
 * The default of `disk_timeout` in milliseconds. By then, the kernel has retried a lost disk
 * command.
 */
export const DEFAULT_DISK_TIMEOUT = 30_000;

/** The settings in `[volumes.NAME]`. */
export interface VolumeConfig {
  readonly name: string;
  /** The size in bytes, which is a multiple of 4096. */
  readonly size: number;
  readonly protocol: ReplicationProtocol;
  readonly export: ExportConfig;
  /** Present if groups use the volume through attachments, see `constraints/shared.ts`. */
  readonly shared?: { readonly attachTimeout: number };
  /**
   * The block device to create on the Primary: `/dev/nbdN`, or "auto" for any free one. If absent,
   * none is created.
   */
  readonly device?: string;
  /**
   * Whether a replica that may have lost unflushed writes waits for its peer (the default) or
   * continues.
   */
  readonly afterPowerLoss: "wait" | "go";
  /**
   * Whether the only up-to-date replica may serve after a boot without a quorum. The default is
   * false.
   */
  readonly soleBoot: boolean;
  /** `direct` bypasses the page cache. Default `buffered`. */
  readonly io: "direct" | "buffered";
  /** The volume never shares its I/O thread with other volumes. */
  readonly ownThread?: boolean;
  /**
   * The milliseconds after which an unresponsive replica is considered lost. The default is 2 ×
   * deadtime.
   */
  readonly timeout: number;
  /**
   * The milliseconds after which a waiting request fails. Once the volume has been frozen for this
   * long, all requests fail. The default is the longer of one minute and 10 × deadtime.
   */
  readonly freezeLimit: number;
  /**
   * False if this node declines encryption. The hash omits that, because released versions hash it
   * like a missing key. True makes a difference only beside 0.6.0, which encrypts only on request.
   */
  readonly encrypt?: boolean;
  /** Whether every frame is authenticated even on a link that is not encrypted. */
  readonly authenticate?: boolean;
  /** What the Primary does when its own disk fails. Default `detach`. */
  readonly onIoError: "detach" | "hand-over";
  /**
   * A disk with pending requests that completes none for this many milliseconds is declared failed,
   * provided that the other replica is in sync. Infinity disables this. The default is {@linkcode
   * DEFAULT_DISK_TIMEOUT}.
   */
  readonly diskTimeout?: number;
  /**
   * The number of 4 MiB extents in the activity log. `auto` derives it from the size of the volume.
   */
  readonly alExtents: number | "auto";
  readonly resync: ResyncSettings;
  readonly verify: VerifySettings;
  /** The default, `disconnect`, leaves the decision to an administrator. */
  readonly afterSplitBrain: SplitBrainPolicy;
  /** One or two replicas, in file order. */
  readonly replicas: readonly ReplicaConfig[];
  /** Present if the replicas have snapshot stores. */
  readonly snapshots?: SnapshotSettings;
  readonly backup?: BackupSettings;
  readonly offsite?: OffsiteSettings;
}

/** How a split brain is resolved. The names are those of DRBD. */
export type SplitBrainPolicy =
  | "disconnect"
  | "discard-zero-changes"
  | "discard-younger-primary"
  | "discard-least-changes";

/** The keys `verify` and `verify_repair` of a volume. */
export interface VerifySettings {
  /**
   * The milliseconds between scheduled verifications. Null means that the default schedule
   * applies, unless `never` is set.
   */
  readonly every: number | null;
  /** The hash omits this, because released versions hash `"never"` like a missing key. */
  readonly never?: true;
  /** Whether scheduled verifications repair the differing blocks. The default is false. */
  readonly repair: boolean;
}

/** `[volumes.NAME.resync]`: how a resync or a verify shares disk and link with clients. */
export interface ResyncSettings {
  /**
   * The fraction (0 to 1) of its best rate that a resync keeps under any client load. The default
   * is 0.1.
   */
  readonly floor: number;
  /** The rate limit in bytes per second. The default, null, means no limit. */
  readonly rateMax: number | null;
  /** The factor by which a resync may increase the latency of client requests. The default is 2. */
  readonly latencyFactor: number;
  /** The milliseconds without progress after which a resync is restarted. The default is 10 s. */
  readonly stall: number;
}

/** Where the volume is served on the Primary. */
export interface ExportConfig {
  /** The address in text form, such as `unix:/run/bascule/data.sock` or `tcp://192.0.2.3:10809`. */
  readonly address: string;
  /** Path of the unix socket; empty for TCP. */
  readonly path: string;
  /** The ownership and mode of the unix socket. If absent, only the agent's user can connect. */
  readonly access?: { readonly owner?: string; readonly group?: string; readonly mode: number };
  /** Present if the export uses TCP instead of a unix socket. */
  readonly tcp?: TcpExportConfig;
  /** The maximum number of concurrent clients. The default is {@link DEFAULT_CONNECTIONS}. */
  readonly connections?: number;
}

/** The default limit of concurrent clients per export. */
export const DEFAULT_CONNECTIONS = 64;

/** An export over TCP. */
export interface TcpExportConfig {
  /** The address to listen on: an address of the nodes or of the group, or a wildcard address. */
  readonly host: string;
  readonly port: number;
  /** Null if connections are not encrypted. */
  readonly tls: TlsConfig | null;
  /** The networks from which clients may connect. An empty list allows all clients. */
  readonly allow: readonly IpNetwork[];
}

/** A network: the addresses that agree with `bytes` in their first `prefix` bits. */
export interface IpNetwork {
  /** The 4 or 16 bytes of the address, in network order. */
  readonly bytes: readonly number[];
  readonly prefix: number;
}

/** The files with which an export and its clients authenticate each other. */
export type TlsConfig = CertificateFiles | PreSharedKeyFile;

/** The paths of the TLS files, all in PEM format. */
export interface CertificateFiles {
  /** The server's certificate, followed by any intermediate certificates. */
  readonly certificate: string;
  readonly key: string;
  /**
   * The certificate authorities for client certificates. Without it, clients are not authenticated.
   */
  readonly ca?: string;
}

/** The file with the pre-shared key of each client. */
export interface PreSharedKeyFile {
  readonly psk: string;
}

/** The settings in `[volumes.NAME.snapshots]`. */
export interface SnapshotSettings {
  /** The bytes that are allocated for a store that is a file. */
  readonly size?: number;
  readonly freeze: boolean;
  readonly beforeResync: boolean;
  /** Milliseconds between scheduled snapshots. If absent, no snapshots are scheduled. */
  readonly every?: number;
  readonly keep: number;
  readonly before?: BoundedCommand;
  readonly after?: BoundedCommand;
}

/** One entry of `[volumes.NAME.replicas]`. */
export interface ReplicaConfig {
  readonly node: string;
  /** The path of the backing file or block device. */
  readonly disk: string;
  /**
   * The file or device for the metadata, or `internal` to store it after the data on the same disk.
   */
  readonly metaDisk: string;
  /** The file or block device for snapshots. */
  readonly store?: string;
  /** The preferred replication address. */
  readonly host: string;
  readonly port: number;
  /** Additional replication addresses, in order of preference. */
  readonly more?: readonly ReplicationAddress[];
}

/** The address on which a replica's data plane listens for its peer. */
export interface ReplicationAddress {
  readonly host: string;
  readonly port: number;
}

/** The policy that determines when a group moves back to a preferred node. */
export type Failback = "never" | "now" | { readonly after: number };

/** The settings in `[groups.NAME]`. */
export interface GroupConfig {
  readonly name: string;
  /** Node names in order of preference. */
  readonly prefer: readonly string[];
  /** The node that runs the services before the cluster does. Only `bascule apply` uses it. */
  readonly origin?: string;
  /** With `after`, a preferred node must have been healthy for that many milliseconds. */
  readonly failback: Failback;
  /**
   * The milliseconds for which a node is banned after the group has failed on it. The time doubles
   * with each further failure. With Infinity, the ban lasts until a cleanup.
   */
  readonly failureTimeout: number;
  /**
   * If a resource cannot be stopped, the watchdog resets the node before the group fails over. If
   * absent, the node is instead banned until a cleanup.
   */
  readonly onStopFailure?: "self-fence";
  /** The reaction to the loss of a client network. By default, the group moves. */
  readonly onNetworkLoss?: "report" | "ignore";
  /** Set if the group fails over only after its last owner has been fenced. It is never false. */
  readonly requiresFence?: true;
  /**
   * The ping targets that measure a node's connectivity. The default is the list in `[cluster]`.
   */
  readonly ping: readonly string[];
  readonly endpoint?: GroupEndpoint;
  /** The milliseconds between two requests. Absent for the default, which depends on the protocols. */
  readonly endpointInterval?: number;
  /** Further paths, accounts and packages that the nodes compare. Absent, never empty. */
  readonly compare?: readonly string[];
  /** Patterns for those that differ on purpose. Absent, never empty. */
  readonly compareExcept?: readonly string[];
  readonly rehearsal?: RehearsalSettings;
  /** The checks that decide where it runs. Absent, never empty. */
  readonly checks?: readonly CheckUse[];
  /**
   * The groups that start before this one and stop after it. This list and the next two are absent
   * rather than empty.
   */
  readonly after?: readonly string[];
  /** The groups with which this one must share a node. */
  readonly togetherWith?: readonly string[];
  /** The groups with which this one must not share a node. They have priority over it. */
  readonly neverWith?: readonly string[];
  /** The resources start in this order and stop in reverse order. */
  readonly resources: readonly ResourceConfig[];
  /** Nodes that may run the group: data nodes that `nodes` allows and that store all its volumes. */
  readonly candidates: readonly string[];
}
