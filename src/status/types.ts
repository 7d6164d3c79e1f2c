/**
 * The status document, which `GET /v1/status` and `bascule status --json` return. Scripts depend on
 * it, so keys may be added but must not be renamed or removed. Every key is described in
 * docs/reference/api.md. The *reporting node* is the node whose agent produced the document.
 *
 * - `metrics/`, `health/` and `progress.ts` derive metrics, problems and progress bars from it.
 * - `web/` serves it to other machines.
 * - `journal.ts` keeps the event log, and `timeline/` merges the event logs of all nodes.
 * - `logging.ts` writes the agent's log.
 *
 * @module
 */
import type { LinkProtection } from "../protocol/link_protection.ts";
import type { Objection, Promotion } from "../protocol/failure.ts";
import type { Cause, Fault } from "../base/causes.ts";
import type { ConfigStatus } from "./config_status.ts";
import type { DiskState, GroupFailure, GroupState, NodeState } from "../protocol/messages.ts";
import type { Finding, GuestMemory } from "../protocol/config_hints.ts";
import type { DegradedPath, SlowDisk } from "../protocol/slow_parts.ts";
import type { StatedPower } from "../protocol/power.ts";
import type { Acknowledgement, ClusterHealth, HookStatus } from "./health_types.ts";
import type { ResourceStatus } from "../resource/runner/runner_types.ts";
import type {
  ConnectionState,
  GrowthReport,
  SplitBrain,
  VerifyResult,
  WalkProgress,
} from "../volume/types.ts";
import type { SnapshotsReport } from "../volume/layer_types.ts";
import type { BackupStatus, CopyProblem, RestoreTestStatus } from "./backup_status.ts";
import type { FenceDeviceStatus } from "./fence_status.ts";
import type { GroupComparison } from "./comparison/types.ts";
import type { FailoverRecord } from "./failovers/types.ts";
import type { SharedStatus } from "../attachment/types.ts";
import type { InterfaceFault } from "../protocol/client_network.ts";
import type { IoKind, IoStatus } from "./io_status.ts";
import type { EndpointStatus } from "./endpoints/types.ts";
import type { NodeEvidence } from "./evidence_status.ts";
import type { IntegrityReport } from "../volume/integrity_types.ts";
import type { RehearsalStatus } from "./rehearsal_status.ts";

export type { ConfigStatus };

/** The cluster as one node sees it. */
export interface StatusDocument {
  readonly cluster: string;
  /** The name of the reporting node. */
  readonly node: string;
  /** The version of the reporting agent. */
  readonly version?: string;
  /** Identifies the reporting agent's process. It changes at every restart. */
  readonly incarnation?: number;
  /** The rehearsals of the reporting node. */
  readonly rehearsals?: readonly RehearsalStatus[];
  /** The verdict, the problems and the failover forecast. */
  readonly health?: ClusterHealth;
  /** The agent has started so recently that it may not have heard from every running node. */
  readonly starting?: true;
  /** The paths of the configuration file and the key file. */
  readonly paths?: { readonly config: string; readonly key: string };
  readonly quorum: QuorumStatus;
  readonly nodes: readonly NodeStatus[];
  readonly groups: readonly GroupStatus[];
  readonly volumes: readonly VolumeStatus[];
  /** The client connections in the list of the reporting node, and in its copies of other lists. */
  readonly connections?: {
    readonly listed: number;
    readonly copied: number;
    readonly failures?: readonly ConnectionFailure[];
  };
  /** The scheduling policy of the reporting agent. */
  readonly scheduling?: "real-time" | "ordinary";
  /** Absent if the reporting node has no watchdog or is not a candidate for any group. */
  readonly watchdog?: WatchdogStatus;
  /** The fence devices of the other nodes. Absent if there are none, or this node is a witness. */
  readonly fenceDevices?: readonly FenceDeviceStatus[];
  /** Set if heartbeats for this cluster arrive with a key that the reporting node does not have. */
  readonly otherKey?: true;
  /** With `otherKey`: the offline nodes that those heartbeats name as their sender. */
  readonly otherKeyFrom?: readonly string[];
  /** The ids of the keys that each agent has loaded, for the nodes that have reported them. */
  readonly keys?: Readonly<Record<string, readonly number[]>>;
  /** The nodes, if any, that use a key which was removed from the reporting node's key file. */
  readonly removedKeys?: readonly RemovedKey[];
  readonly files?: readonly FileStatus[];
  /** How the nodes differ in what the services of each group depend on. */
  readonly comparison?: readonly GroupComparison[];
  /** The nodes, if any, that report that the reporting node is not in their configuration. */
  readonly unknownTo?: readonly string[];
  /** The problem with the state directory and its fix, if there is one. */
  readonly stateDirectory?: string;
  /** The same problem with its cause, and without the fix. */
  readonly stateFault?: Fault;
  /** The results of the machine's inspection, and the service as which the agent runs. */
  readonly host?: {
    readonly findings: readonly Finding[];
    readonly intervalMs?: number;
    readonly service?: string;
  };
  readonly acknowledgements?: readonly Acknowledgement[];
  /** The nodes that have not confirmed the latest change of the acknowledgements. */
  readonly acknowledgementsPending?: readonly string[];
  /** The number of crashes of this node's agent in the last 24 hours. Absent if there were none. */
  readonly crashes?: number;
  /** The notification channels, if any, on which no node can deliver. */
  readonly failedChannels?: readonly { name: string; nodes: readonly string[] }[];
  readonly hooks?: readonly HookStatus[];
  /**
   * The number of datagrams that the heartbeat links have discarded since the start, by cause. It
   * includes foreign datagrams, and authentic frames that were dropped or duplicated.
   */
  readonly frames?: Readonly<Record<string, number>>;
  /** Whether the cluster is in maintenance mode, in which no group is started, stopped or moved. */
  readonly maintenance?: boolean;
  /** The other nodes that must search for stray copies when maintenance mode ends. */
  readonly unsearched?: readonly string[];
  /**
   * The cluster protocol version in use, and the range of versions that the reporting agent
   * supports.
   */
  readonly protocol?: { readonly inForce: number; readonly least: number; readonly newest: number };
  readonly config?: ConfigStatus;
  /** The node runs a stage of `bascule apply`, and not the configuration that was intended. */
  readonly intermediate?: true;
  /** The failovers and switchovers that this agent has seen since it started. */
  readonly failovers?: FailoverRecord;
}

/** A script or certificate that the configuration names. */
export interface FileStatus {
  readonly path: string;
  /**
   * For each node that needs and reports the file: a prefix of its SHA-256, `missing` or
   * `unreadable`.
   */
  readonly hashes: Readonly<Record<string, string>>;
}

/** The watchdog of the reporting node. */
export interface WatchdogStatus {
  readonly device: string;
  /** The watchdog is `off` while the node runs no resources, and in maintenance mode. */
  readonly state: "off" | "armed" | "failed" | "resetting";
  /** The seconds from the agent's last keepalive to the reset. */
  readonly timeout: number;
  /** Whether the node may run groups only with a working watchdog. */
  readonly required: boolean;
  readonly problem: string | null;
}

/** Whether the reporting node and the nodes that it can reach have quorum. */
export interface QuorumStatus {
  readonly have: boolean;
  readonly mode: string;
  /** The number of reachable voters, including the reporting node. */
  readonly votes: number;
  /** The number of voters in the cluster state. */
  readonly expected: number;
  /** Why the reachable voters cannot make decisions, and how to fix that. */
  readonly problem?: string;
  /**
   * The node that decides alone, because its peer was fenced or handed over its vote at shutdown.
   */
  readonly solo?: string;
  /** In a two-node cluster, whether the reporting node may continue without its peer. */
  readonly joint?: boolean;
  /** A fencing operation that is in progress, or has failed and will be retried. */
  readonly fence?: {
    readonly node: string;
    readonly state: "pending" | "failed";
    readonly attempts: number;
    readonly detail: string;
  };
}

/** One node of the configuration. */
export interface NodeStatus {
  readonly name: string;
  readonly state: NodeState;
  /** Either `data` or `witness`. */
  readonly role: string;
  readonly links: readonly LinkStatus[];
  /** Whether the cluster state lists the node as a voter. */
  readonly voter?: boolean;
  /** The milliseconds since the node's last heartbeat, or null if none has arrived. */
  readonly heardAgo?: number | null;
  /**
   * A histogram of the gaps between the node's heartbeats since the reporting agent started.
   * `counts[n]` counts the gaps of `n` to `n + 1` times `stepMs`. Null for the reporting node.
   */
  readonly silence?: {
    readonly stepMs: number;
    readonly counts: readonly number[];
    readonly longestMs: number;
  } | null;
  /** Whether the node runs the same configuration as the reporting node, or null if unknown. */
  readonly sameConfig?: boolean | null;
  /** The hash of the node's running configuration, or null if unknown. */
  readonly config?: string | null;
  /** For each ping target, whether the node can reach it. */
  readonly reach?: Readonly<Record<string, boolean>>;
  /** The interfaces of virtual IP addresses that do not work. Absent, never empty. */
  readonly interfaceFaults?: readonly InterfaceFault[];
  /** Whether each named check passes on the node. Absent if the node has no results. */
  readonly checks?: Readonly<Record<string, boolean>>;
  /** The checks with `expect` that fail because they get no answer. Absent, never empty. */
  readonly unanswered?: readonly string[];
  /** By check: the code of the reason why its service would not promote the node. */
  readonly unpromotable?: Readonly<Record<string, string>>;
  /** The version of the node's agent. Absent if it is unknown, or is 0.5.0 or older. */
  readonly version?: string;
  /** Set if the node is a witness that runs under its own account. */
  readonly confined?: boolean;
  /** The range of cluster protocol versions that the node supports, or null if unknown. */
  readonly speaks?: { readonly least: number; readonly newest: number } | null;
  /** The last reported reason why the node cannot run any group, or null if it can. */
  readonly unfit?: string | null;
  /**
   * The milliseconds that the node needs to store a vote durably. Other nodes report this only if
   * they are slow.
   */
  readonly voteTime?: number;
  /** How far its clock is ahead of the reporting node's. Absent if that is not being measured. */
  readonly clockOffsetMs?: number;
  /** The node has announced that its agent is shutting down. This remains while it is offline. */
  readonly stopping?: true;
  /** The node's agent has just started and has not yet opened all of its replicas. */
  readonly opening?: true;
  /** The conditions that only that node can see. Absent for the reporting node. */
  readonly findings?: readonly Finding[];
  /** Absent if the node can run no virtual machine. */
  readonly memory?: GuestMemory;
  /** The power supply, as the node last reported it. Absent if the node has no UPS. */
  readonly power?: StatedPower & { readonly low?: Readonly<Record<string, string>> };
}

/** One heartbeat link of a node. */
export interface LinkStatus {
  readonly address: string;
  readonly up: boolean;
  /** Only small packets arrive over this link, which indicates an MTU problem on the path. */
  readonly narrow?: boolean;
  /**
   * The node's heartbeats that arrived on this link since the reporting agent started. This key and
   * the following ones are absent for the reporting node.
   */
  readonly received?: number;
  /** The node's heartbeats that did not arrive on this link in that time. */
  readonly lost?: number;
  /** The share of the latest heartbeats that was lost, from 0 to 1. */
  readonly loss?: number;
  /** The share of the last 100 heartbeats that was lost, if the link keeps losing some. */
  readonly frequentLoss?: number;
  /** The median of the latest round-trip times. Absent unless the link works in both directions. */
  readonly roundTripMs?: number;
  /** The shortest `deadtime` that suits that time, if the present one is too short. */
  readonly needsDeadtimeMs?: number;
  /** Whether the frames to the node are encrypted. */
  readonly encrypted?: boolean;
  /** The address and port from which the node's heartbeats last arrived. */
  readonly source?: string;
  /** Why the host name of a link that is down cannot be resolved. */
  readonly lookupError?: string;
  /** An address of a group or of a third node that is that source, or the gateway to it. */
  readonly through?: { readonly group?: string; readonly node?: string; readonly address: string };
}

/** The state of one group. */
export interface GroupStatus {
  readonly name: string;
  /** Absent if the group has no `endpoint`. */
  readonly endpoint?: EndpointStatus;
  /** One entry for each candidate that has sent its record. Absent for an instance. */
  readonly evidence?: readonly NodeEvidence[];
  /** Set if no health check or endpoint would notice that a service of the group hangs. */
  readonly missesHangs?: true;
  /** The active node, or null if the group is released or its active node is unknown. */
  readonly owner: string | null;
  readonly state: GroupState;
  /** The states of the resources on the reporting node. */
  readonly resources: readonly ResourceStatus[];
  /** The node to which an administrator has pinned the group with `bascule move`, or null. */
  readonly movedTo?: string | null;
  /** The latest decision about the group, as one sentence. */
  readonly reason?: string;
  readonly epoch?: number;
  /** Set if the group fails over only after its active node has been fenced. */
  readonly requiresFence?: true;
  /** For each banned node, the failure that caused the ban. */
  readonly failed?: Readonly<Record<string, string>>;
  /** Like `failed`, with the number of failures and the milliseconds until the ban expires. */
  readonly failures?: Readonly<Record<string, GroupFailure>>;
  /** The nodes, if any, that cannot take the group because they missed a push that changed it. */
  readonly oldFile?: readonly string[];
  /** The nodes, if any, whose search for stray copies delays starts of the group on this node. */
  readonly searching?: readonly string[];
  /** The stray copies, if any, that this node has found or could not stop. */
  readonly strays?: readonly string[];
  /** The new local files, if any, that the mounts of the group have hidden on this node. */
  readonly hiddenFiles?: readonly string[];
  /** If they include unsent mail: the mount point, and the directory of the mail. */
  readonly hiddenMail?: readonly [string, string];
  /** The units of the group whose start gate was deleted on this node. */
  readonly missingGates?: readonly string[];
  /** Why this node's search for stray copies keeps failing. */
  readonly searchFailure?: string;
  /** The missing prerequisites by node, if any. Such a node would still try to start the group. */
  readonly unready?: Readonly<Record<string, string>>;
  readonly unreadyCauses?: Readonly<Record<string, Cause>>;
  /** The nodes whose texts in `unready` quote no program. */
  readonly unreadyPublic?: readonly string[];
  /** The forced promotion that the latest decision suggests as a last resort. */
  readonly promotion?: Promotion;
  /** The latest decision about the group, with its action, rule and facts. */
  readonly why?: DecisionStatus;
  /** The candidate nodes, in order of preference. */
  readonly candidates?: readonly CandidateStatus[];
  /** For an instance: the name of its group, which has `everywhere = true`. */
  readonly instanceOf?: string;
  /** The group's named checks. A check without a weight is required. */
  readonly checks?: readonly {
    readonly name: string;
    readonly weight?: number;
    readonly expect?: "one" | "some";
  }[];
  /**
   * The colocation constraints: the groups that are placed with this group, in order of priority.
   */
  readonly ties?: {
    readonly placed: readonly string[];
    readonly partners: readonly string[];
    readonly rivals: readonly string[];
  };
}

/** A placement decision in structured form. */
export interface DecisionStatus {
  readonly action: "none" | "take" | "release" | "wait";
  /** The node that is expected to run the group next. */
  readonly to?: string;
  readonly rule: string;
  readonly text: string;
  readonly known: Readonly<Record<string, string | number | boolean>>;
  /** Set if neither the text nor the facts quote a program. */
  readonly public?: boolean;
}

/** A node that may run the group. */
export interface CandidateStatus {
  readonly node: string;
  /**
   * Why the node cannot run the group now, as a phrase that follows its name, or null if it can.
   */
  readonly against: string | null;
  readonly objection?: Objection;
  /** The node is banned, but would run the group if no other node could. */
  readonly lastResort?: true;
  /**
   * The number of the group's ping targets that the node reaches, or null if unknown. `of` is the
   * total.
   */
  readonly reaches: number | null;
  readonly of: number;
  /** The sum of the weights of the group's checks that fail on the node. Absent if it is 0. */
  readonly penalty?: number;
}

/** The state of one volume, as the reporting node's replica sees it. */
export interface VolumeStatus {
  readonly name: string;
  readonly role: "Primary" | "Secondary" | "Unknown";
  readonly disk: DiskState;
  /** The worst state among the connections to the other replicas. */
  readonly connection: ConnectionState;
  readonly peers: readonly PeerStatus[];
  /** Nodes that hold every acknowledged write. */
  readonly upToDate: readonly string[];
  /** While the cluster state is unknown: `upToDate` as the reporting node last stored it. */
  readonly lastUpToDate?: readonly string[];
  readonly generation: string;
  /**
   * Whether I/O is suspended while waiting for the lease, the peer or a change of the cluster
   * state.
   */
  readonly frozen?: boolean;
  /** Set while writes are waiting for free space on the local disk. */
  readonly full?: true;
  /** Requests are waiting for a disk that has completed none for 10 s. */
  readonly unresponsive?: true;
  readonly slowDisk?: SlowDisk;
  /** This node protects a link of the volume without libcrypto. */
  readonly slowEncryption?: true;
  readonly degradedPaths?: readonly DegradedPath[];
  /** The size of the local replica in bytes, or the configured size if there is none. */
  readonly size?: number;
  /** A pending resize, and any problem that delays it. */
  readonly growth?: GrowthReport;
  /** The bytes of memory that the local dirty bitmap and activity log use. */
  readonly memory?: { readonly bitmap: number; readonly log: number };
  /** Why the local replica is unavailable, if it is. */
  readonly failure?: string;
  readonly failureCause?: Cause;
  /** The `failure` is that the disk is not proven to be the replica. */
  readonly wrongDisk?: boolean;
  /** The backing file that the replica has open was deleted or replaced, as a sentence. */
  readonly fileLost?: string;
  readonly fileLostCause?: Cause;
  /** Why the export of the Primary refuses every new client. */
  readonly exportProblem?: string;
  /** For each affected node, why its disk is believed to have been changed outside bascule. */
  readonly changed?: Readonly<Record<string, string>>;
  /** Why the replicas are disconnected and are not trying to reconnect. */
  readonly standAlone?: string;
  /** Present if the replicas have diverged (split brain). See `bascule volume discard`. */
  readonly split?: SplitBrain;
  /**
   * An administrator has discarded the local data, and the resync that replaces it has not
   * finished.
   */
  readonly discard?: boolean;
  /** The result of the last completed verification. */
  readonly verified?: VerifyResult;
  /** A verification has found a difference that has not been repaired. */
  readonly differs?: boolean;
  /** Damaged blocks, the errors of the local disk, and the coverage of the checksums. */
  readonly integrity?: IntegrityReport;
  /** The snapshots, if the replica has a store. */
  readonly store?: SnapshotsReport;
  readonly backup?: BackupStatus;
  readonly offsite?: BackupStatus;
  readonly restoreTest?: RestoreTestStatus;
  readonly copyProblems?: readonly CopyProblem[];
  readonly shared?: SharedStatus;
  /** The volume's block device on this node (`/dev/nbdN`), if it has one. */
  readonly device?: string;
  /** How often that device has lost its connection unexpectedly, since its last quiet period. */
  readonly reconnections?: number;
  /** The I/O engine of the local data plane. */
  readonly engine?: {
    readonly name: "io_uring" | "epoll";
    /** The io_uring flags in use, or the reason why io_uring is not used. */
    readonly why: string;
  };
  /** The number of NBD clients that are connected to this node. */
  readonly clients?: number;
  /** The client requests on this node since the data plane started, by kind. */
  readonly io?: Readonly<Record<IoKind, IoStatus>>;
}

/** A replica of the volume on another node. */
export interface PeerStatus {
  readonly node: string;
  readonly disk: string;
  readonly outOfSyncBytes: number;
  readonly connection?: ConnectionState;
  /** Why the replica is currently disconnected. The connection is being retried. */
  readonly why?: string;
  /** How the link is protected, while it is open. */
  readonly protection?: LinkProtection;
  /** A problem of the network path between the replicas. */
  readonly path?: string;
  /** The progress of a running resync. */
  readonly resync?: WalkProgress;
  /** The progress of a running verification. */
  readonly verify?: WalkProgress;
}

/** A node that uses a removed key. */
export interface RemovedKey {
  readonly node: string;
  /** Id of the key. */
  readonly key: number;
  /**
   * Whether the node is refused. A node that has been online since before the removal is still
   * admitted.
   */
  readonly refused: boolean;
}

/** A step in the handling of client connections that is failing on the reporting node. */
export interface ConnectionFailure {
  readonly step: "list" | "copy" | "reset" | "notify";
  readonly reason: string;
}
