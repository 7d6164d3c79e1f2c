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
import type { EndpointConfig } from "./endpoint_types.ts";

export type * from "./resource_types.ts";

/** Nodes of a cluster at most; parts of the protocol rest on it. */
export const MAX_NODES = 16;

/** Every {@linkcode QuorumMode}. */
export const QUORUM_MODES = ["majority", "fencing", "survivor"] as const;

/**
 * Which nodes may decide. `majority`: more than half of the voters. `fencing`: both nodes of a pair, or
 * one that has had the other switched off. `survivor`: a pair in which a silent peer is taken for
 * dead, so that a cut between them makes both serve.
 */
export type QuorumMode = typeof QUORUM_MODES[number];

/** Replication protocol, as DRBD names them: A asynchronous, B memory-synchronous, C synchronous. */
export type ReplicationProtocol = "A" | "B" | "C";

/** A checked `bascule.toml`. The same file, hence the same value, on every node. */
export interface Config {
  /** Path of the file as the user gave it, for messages. */
  readonly file: string;
  /** SHA-256, hex, of the parsed content; the same on every node that has the same configuration. */
  readonly hash: string;
  /** Of the file as it is written, which no version of this program reads otherwise. */
  readonly textHash?: string;
  readonly cluster: ClusterConfig;
  readonly paths: PathsConfig;
  /** In file order, which is also the order that breaks ties. */
  readonly nodes: readonly NodeConfig[];
  readonly volumes: readonly VolumeConfig[];
  /** A group with `everywhere = true` is replaced by its instances, see `ties/instances.ts`. */
  readonly groups: readonly GroupConfig[];
  /** Absent, never empty. */
  readonly checks?: readonly DeclaredCheck[];
  /** Absent: agents answer only on their unix sockets. */
  readonly status?: StatusConfig;
  /** Absent: no node has a UPS. */
  readonly power?: PowerConfig;
  /** Absent: only `cluster.alert` sends notifications. */
  readonly notify?: NotifyConfig;
  /** Absent, never empty. */
  readonly hooks?: readonly HookConfig[];
}

/** `[status]`: what agents answer over TCP, and whom. */
export interface StatusConfig {
  /** As in `0.0.0.0:6940`. */
  readonly listen: string;
  /** The unspecified address, or a loopback one. */
  readonly host: string;
  readonly port: number;
  /** Who asks comes from one of these networks. Empty: from anywhere. */
  readonly allow: readonly IpNetwork[];
  /** Names by which browsers may ask, and all below them, beside those of the nodes; lower case. */
  readonly names: readonly string[];
}

/** `[cluster]`. All durations in milliseconds. */
export interface ClusterConfig {
  readonly name: string;
  readonly keyFile: string;
  readonly keepalive: number;
  /** Default: half of deadtime. */
  readonly warntime: number;
  readonly deadtime: number;
  /** Default: 10 × deadtime. */
  readonly initdead: number;
  /** An unreachable member of the in-sync set is dropped after this time. Default: 10 × deadtime. */
  readonly shrinkAfter: number;
  readonly quorum: QuorumMode;
  /** How often every ping target is asked, milliseconds. Default 1 s. */
  readonly pingInterval: number;
  /** A node must reach more targets than the owner for so long before a group moves; milliseconds. */
  readonly pingSettle: number;
  /** `fencing`: how long a node that owns nothing lets the other fence first. Default 5 s. */
  readonly fenceDelay: number;
  /** `survivor`: a node that boots alone serves after initdead, however old its data. Default false. */
  readonly bootAlone: boolean;
  /** Whether agents ask the kernel to be scheduled in real time. Default true. */
  readonly realtime: boolean;
  /** Told of what a person should know. Absent, not undefined, where there is none: see the file's hash. */
  readonly alert?: BoundedCommand;
  /** Absent: none. */
  readonly watchdog?: WatchdogConfig;
}

/** What resets a machine whose agent has died or does nothing any more. */
export interface WatchdogConfig {
  /** `/dev/watchdogN`, or a named pipe that a program reads which does the same. */
  readonly device: string;
  /** Milliseconds, whole seconds, from the agent's last sign of life to the reset. */
  readonly timeout: number;
  /** A node that cannot arm it runs no group. Default false. */
  readonly required: boolean;
}

/** `[paths]`. `--state-dir` and `--runtime-dir` override. */
export interface PathsConfig {
  /** Default `/var/lib/bascule`. */
  readonly state: string;
  /** Default `/run/bascule`. */
  readonly runtime: string;
}

/**
 * One heartbeat link. Link number n of every node is on one network, or is the serial cable of two: that has a
 * `device`. No other key tells them apart: it would change the hash of configurations that are in force.
 */
export type LinkConfig = UdpLinkConfig | SerialLinkConfig;

/** A link over a network. */
export interface UdpLinkConfig {
  /** As written, e.g. `udp://192.0.2.1:6940`. */
  readonly address: string;
  readonly host: string;
  readonly port: number;
}

/** A link over a null modem cable. */
export interface SerialLinkConfig {
  /** As written, e.g. `serial:/dev/ttyS0`. */
  readonly address: string;
  readonly device: string;
  /** Bits a second. */
  readonly speed: number;
}

/** `[nodes.NAME]`. */
export interface NodeConfig {
  readonly name: string;
  /** A witness votes and holds no data. */
  readonly witness: boolean;
  readonly links: readonly LinkConfig[];
  /** How another node switches this one off or resets it, in this order; none: it cannot. */
  readonly fence: readonly FenceMethod[];
  /** Most bytes per second of all resyncs and verifies that it is the source of; null: no limit. */
  readonly resyncMax: number | null;
}

/** A command of the user's that the agent runs. */
export interface BoundedCommand {
  readonly command: readonly string[];
  /** Milliseconds, after which it is killed and has failed. Default 30 s. */
  readonly timeout: number;
}

/** A power device that is controlled by a standard fence agent. */
export interface FenceAgent {
  /** The absolute path of the agent. */
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
  /** By parameter: the file that contains its value. */
  readonly parameterFiles: Readonly<Record<string, string>>;
  /** `reboot`: the power is switched on again after it was confirmed to be off. */
  readonly action: "off" | "reboot";
  /** Milliseconds for one run of the agent. */
  readonly timeout: number;
  /** Milliseconds between two checks of the device. */
  readonly monitorInterval: number;
}

/** One way to switch a node off or to reset it. With several devices, all of them must be off. */
export type FenceMethod = BoundedCommand | FenceAgent | { readonly devices: readonly FenceAgent[] };

/** The commands or agents that a method consists of. */
export function devicesOf(method: FenceMethod): readonly (BoundedCommand | FenceAgent)[] {
  return "devices" in method ? method.devices : [method];
}

/** Milliseconds: a command that got lost on its way to the disk is repeated by then. */
export const DEFAULT_DISK_TIMEOUT = 30_000;

/** `[volumes.NAME]`. */
export interface VolumeConfig {
  readonly name: string;
  /** Bytes, a multiple of 4096. */
  readonly size: number;
  readonly protocol: ReplicationProtocol;
  readonly export: ExportConfig;
  /** Present if groups use the volume through attachments, see `ties/shared.ts`. */
  readonly shared?: { readonly attachTimeout: number };
  /** `/dev/nbdN` or "auto", any free one: the kernel has it where the volume is Primary; absent: none. */
  readonly device?: string;
  /** What a replica whose unflushed writes may be lost does: default `wait`. */
  readonly afterPowerLoss: "wait" | "go";
  /** May a sole up-to-date replica serve after a boot without asking a quorum? Default false. */
  readonly soleBoot: boolean;
  /** `direct` bypasses the page cache. Default `buffered`. */
  readonly io: "direct" | "buffered";
  /** The volume never shares its I/O thread with other volumes. */
  readonly ownThread?: boolean;
  /** A replica that does not answer for so long is treated as lost; milliseconds, default 2 × deadtime. */
  readonly timeout: number;
  /**
   * A request that has waited for so long is answered with an error, and so is every one while the volume
   * has been frozen for so long; milliseconds, default one minute or, if that is longer, 10 × deadtime.
   */
  readonly freezeLimit: number;
  /** The replication link is encrypted; absent: it is not. */
  readonly encrypt?: boolean;
  /** Each of its frames has a proof; absent: only if the peer wants that. */
  readonly authenticate?: boolean;
  /** What the Primary does when its own disk fails. Default `detach`. */
  readonly onIoError: "detach" | "hand-over";
  /**
   * A disk that owes answers for so long and gives none has failed, if the other replica holds everything;
   * milliseconds, Infinity: never. Absent: {@linkcode DEFAULT_DISK_TIMEOUT}.
   */
  readonly diskTimeout?: number;
  /** Activity-log extents of 4 MiB; `auto` sizes it from the volume. */
  readonly alExtents: number | "auto";
  readonly resync: ResyncSettings;
  readonly verify: VerifySettings;
  /** Default `disconnect`: a person decides. */
  readonly afterSplitBrain: SplitBrainPolicy;
  /** One or two, in file order. */
  readonly replicas: readonly ReplicaConfig[];
  /** Present if the replicas have stores. */
  readonly snapshots?: SnapshotSettings;
  readonly backup?: BackupSettings;
  readonly offsite?: OffsiteSettings;
}

/** What is done when both replicas were written apart, as DRBD names it. */
export type SplitBrainPolicy =
  | "disconnect"
  | "discard-zero-changes"
  | "discard-younger-primary"
  | "discard-least-changes";

/** `verify` and `verify_repair`. */
export interface VerifySettings {
  /** Milliseconds between verifies; null, the default: only on demand. */
  readonly every: number | null;
  /** Whether those that begin by themselves repair what differs. Default false. */
  readonly repair: boolean;
}

/** `[volumes.NAME.resync]`: how a resync or a verify shares disk and link with clients. */
export interface ResyncSettings {
  /** Share of the best rate reached that it gets whatever clients do; 0 to 1. Default 0.1. */
  readonly floor: number;
  /** Most bytes per second; null, the default: no limit. */
  readonly rateMax: number | null;
  /** Clients' requests may take so many times what they take without it. Default 2. */
  readonly latencyFactor: number;
  /** Without progress for so long it begins anew; milliseconds, default 10 s. */
  readonly stall: number;
}

/** Where the volume is served on the Primary. */
export interface ExportConfig {
  /** As written, e.g. `unix:/run/bascule/data.sock` or `tcp://192.0.2.3:10809`. */
  readonly address: string;
  /** Path of the unix socket; empty for TCP. */
  readonly path: string;
  /** Who may connect to the unix socket; absent: the agent's user alone. */
  readonly access?: { readonly owner?: string; readonly group?: string; readonly mode: number };
  /** Over TCP in place of a unix socket. */
  readonly tcp?: TcpExportConfig;
  /** Clients at a time; default {@link DEFAULT_CONNECTIONS}. */
  readonly connections?: number;
}

/** Clients that an export takes at a time, if nothing else is said. */
export const DEFAULT_CONNECTIONS = 64;

/** An export over TCP. */
export interface TcpExportConfig {
  /** An address of the nodes or of the group; the unspecified address stands for all. */
  readonly host: string;
  readonly port: number;
  /** null: in the clear. */
  readonly tls: TlsConfig | null;
  /** Clients come from one of these networks. Empty: from anywhere. */
  readonly allow: readonly IpNetwork[];
}

/** A network: the addresses that agree with `bytes` in their first `prefix` bits. */
export interface IpNetwork {
  /** 4 or 16, network order. */
  readonly bytes: readonly number[];
  readonly prefix: number;
}

/** How an export's server and its clients prove themselves: files. */
export type TlsConfig = CertificateFiles | PreSharedKeyFile;

/** In PEM. */
export interface CertificateFiles {
  /** Of this server, with the intermediate ones. */
  readonly certificate: string;
  readonly key: string;
  /** Authorities of the clients' certificates. Without it clients show none. */
  readonly ca?: string;
}

/** Keys that the server has in common with each client. */
export interface PreSharedKeyFile {
  readonly psk: string;
}

/** `[volumes.NAME.snapshots]`. */
export interface SnapshotSettings {
  /** The bytes that are allocated for a store that is a file. */
  readonly size?: number;
  readonly freeze: boolean;
  readonly beforeResync: boolean;
  /** Milliseconds between scheduled snapshots. Absent: there is no schedule. */
  readonly every?: number;
  readonly keep: number;
  readonly before?: BoundedCommand;
  readonly after?: BoundedCommand;
}

/** `[volumes.NAME.replicas]`. */
export interface ReplicaConfig {
  readonly node: string;
  /** File or block device. */
  readonly disk: string;
  /** `internal`: after the data on the same disk; otherwise the path of a file or device. */
  readonly metaDisk: string;
  /** The file or block device for snapshots. */
  readonly store?: string;
  /** Replication address, the most wanted one. */
  readonly host: string;
  readonly port: number;
  /** Further ones, in order of preference, where there are any. */
  readonly more?: readonly ReplicationAddress[];
}

/** Where a replica's data plane listens for its peer. */
export interface ReplicationAddress {
  readonly host: string;
  readonly port: number;
}

/** When a group goes back to a node that it prefers. */
export type Failback = "never" | "now" | { readonly after: number };

/** `[groups.NAME]`. */
export interface GroupConfig {
  readonly name: string;
  /** Node names, most wanted first. */
  readonly prefer: readonly string[];
  /** `after`: milliseconds for which a more wanted node must have been without any trouble. */
  readonly failback: Failback;
  /**
   * After so long a node that failed the group may run it again, doubled with each further failure;
   * milliseconds, Infinity: only after a cleanup.
   */
  readonly failureTimeout: number;
  /**
   * When something withstood every way to stop it, the watchdog resets this machine before another node takes the
   * group. Absent: the group may run here again after a cleanup only.
   */
  readonly onStopFailure?: "self-fence";
  /** The reaction to the loss of a client network. Absent: the group moves. */
  readonly onNetworkLoss?: "report" | "ignore";
  /** It fails over only after its last owner has been fenced. Absent, never false. */
  readonly requiresFence?: true;
  /** Addresses whose answers say how well a node is connected; default: those of `[cluster]`. */
  readonly ping: readonly string[];
  readonly endpoint?: EndpointConfig;
  /** The checks that decide where it runs. Absent, never empty. */
  readonly checks?: readonly CheckUse[];
  /** Groups that start before it and stop after it. Like the next two it is absent, never empty. */
  readonly after?: readonly string[];
  /** Groups on whose node it runs. */
  readonly togetherWith?: readonly string[];
  /** Groups to which it leaves their node. */
  readonly neverWith?: readonly string[];
  /** Started in this order, stopped in reverse. */
  readonly resources: readonly ResourceConfig[];
  /** Nodes that may run the group: data nodes that `nodes` allows and that store all its volumes. */
  readonly candidates: readonly string[];
}
