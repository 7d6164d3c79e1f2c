/**
 * The status document, which `GET /v1/status` and `bascule status --json` return. Scripts depend on
 * it, so keys may be added but must not be renamed or removed. Every key is described in
 * docs/reference/api.md.
 *
 * @module
 */
import type { ConfigStatus } from "./config_status.ts";
import type { DiskState, GroupFailure, GroupState, NodeState } from "../protocol/messages.ts";
import type { Finding } from "../protocol/config_hints.ts";
import type { StatedPower } from "../protocol/power.ts";
import type { ClusterHealth, HookStatus } from "./health_types.ts";
import type { ResourceStatus } from "../resource/runner/runner_types.ts";
import type {
  ConnectionState,
  GrowthReport,
  Split,
  Verified,
  WalkProgress,
} from "../volume/types.ts";
import type { SnapshotsReport } from "../volume/layer_types.ts";
import type { BackupStatus, CopyProblem, RestoreTestStatus } from "./backup_status.ts";
import type { FenceDeviceStatus } from "./fence_status.ts";
import type { FailoverRecord } from "./failovers/types.ts";
import type { SharedStatus } from "../attachment/types.ts";
import type { InterfaceFault } from "../protocol/client_network.ts";
import type { IoKind, IoStatus } from "./io_status.ts";
import type { EndpointStatus } from "./endpoints/types.ts";

export type { ConfigStatus };

/** The cluster as one node sees it. */
export interface StatusDocument {
  /** Name of the cluster. */
  readonly cluster: string;
  /** The node that answers. */
  readonly node: string;
  /** The version of the reporting agent. */
  readonly version?: string;
  /** Of this run of the agent that answers. */
  readonly incarnation?: number;
  /** The verdict, the problems and the failover forecast. Older agents do not report it. */
  readonly health?: ClusterHealth;
  /** The agent has started so recently that it may not have heard from every running node. */
  readonly starting?: true;
  /** The paths of the configuration file and the key file. */
  readonly paths?: { readonly config: string; readonly key: string };
  readonly quorum: QuorumStatus;
  readonly nodes: readonly NodeStatus[];
  readonly groups: readonly GroupStatus[];
  readonly volumes: readonly VolumeStatus[];
  /** How the kernel schedules the agent that answers. */
  readonly scheduling?: "real-time" | "ordinary";
  /** Of the machine that answers; absent: it has none, or may run no group. */
  readonly watchdog?: WatchdogStatus;
  /** The fence devices of the other nodes; absent: there are none, or this node is a witness. */
  readonly fenceDevices?: readonly FenceDeviceStatus[];
  /** Somebody who names this cluster seals with a key that the answering node does not have. */
  readonly otherKey?: true;
  /** With `otherKey`: the offline nodes that those heartbeats name as their sender. */
  readonly otherKeyFrom?: readonly string[];
  /** By node that was heard: ids of the keys that its agent holds. */
  readonly keys?: Readonly<Record<string, readonly number[]>>;
  /** Nodes that use a key which was removed from the key file of the answering node; absent: none. */
  readonly removedKeys?: readonly RemovedKey[];
  readonly files?: readonly FileStatus[];
  /** Nodes whose configuration does not name the one that answers, as they tell it; absent: none. */
  readonly unknownTo?: readonly string[];
  /** What is wrong with the state directory there, and the mend; absent: nothing. */
  readonly stateDirectory?: string;
  /** How often the agent on this node has crashed in the last 24 hours; absent: never. */
  readonly crashes?: number;
  /** The notification channels on which no node can deliver; absent: none. */
  readonly failedChannels?: readonly { name: string; nodes: readonly string[] }[];
  readonly hooks?: readonly HookStatus[];
  /**
   * Datagrams that came to the heartbeat links since the start and were no frames of this cluster, and
   * genuine frames that were dropped or came twice; by cause.
   */
  readonly frames?: Readonly<Record<string, number>>;
  /** Nothing is started, stopped or moved. */
  readonly maintenance?: boolean;
  /** Version of the cluster protocol in force, and those that the agent which answers speaks. */
  readonly protocol?: { readonly inForce: number; readonly least: number; readonly newest: number };
  readonly config?: ConfigStatus;
  /** The failovers and switchovers that this agent has seen since it started. */
  readonly failovers?: FailoverRecord;
}

/** A script or certificate that the configuration names. */
export interface FileStatus {
  readonly path: string;
  /** By node that needs it and tells: the first digits of its SHA-256, `missing` or `unreadable`. */
  readonly hashes: Readonly<Record<string, string>>;
}

/** The watchdog of the machine that answers. */
export interface WatchdogStatus {
  readonly device: string;
  /** `off`: nothing of a group runs here, or the cluster is in maintenance. */
  readonly state: "off" | "armed" | "failed" | "resetting";
  /** Seconds from the agent's last sign of life to the reset. */
  readonly timeout: number;
  /** Without it this node runs no group. */
  readonly required: boolean;
  readonly problem: string | null;
}

/** Whether this node and those it hears can decide. */
export interface QuorumStatus {
  readonly have: boolean;
  readonly mode: string;
  /** Voters heard, this node included. */
  readonly votes: number;
  /** Voters of the record. */
  readonly expected: number;
  /** What keeps the voters that are heard from deciding, and the mend. */
  readonly problem?: string;
  /** The node that decides alone: its peer was switched off, or stopped and left it its vote. */
  readonly solo?: string;
  /** In a mode for pairs: whether this node may go on without its peer. */
  readonly joint?: boolean;
  /** A fence that is under way, or did not succeed and is tried again. */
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
  /** `data`, or `witness`. */
  readonly role: string;
  readonly links: readonly LinkStatus[];
  /** Whether the cluster's record lists it as a voter. */
  readonly voter?: boolean;
  /** Milliseconds since its newest frame; null: never heard. */
  readonly heardAgo?: number | null;
  /**
   * How regularly it is heard: between its frames it was silent for `n` to `n + 1` steps of `stepMs`
   * milliseconds `counts[n]` times since this agent's start; null for the node that answers.
   */
  readonly silence?: {
    readonly stepMs: number;
    readonly counts: readonly number[];
    readonly longestMs: number;
  } | null;
  /** Whether it runs the same configuration; null: not said yet. */
  readonly sameConfig?: boolean | null;
  /** Hash of the configuration that it runs; null: not said yet. */
  readonly config?: string | null;
  /** By ping target: whether it answers that node. */
  readonly reach?: Readonly<Record<string, boolean>>;
  /** The interfaces of virtual IP addresses that do not work. Absent, never empty. */
  readonly interfaceFaults?: readonly InterfaceFault[];
  /** By named check: whether it passes on that node. Absent: the node has no results. */
  readonly checks?: Readonly<Record<string, boolean>>;
  /** Versions of the cluster protocol that it speaks; null: not said yet. */
  readonly speaks?: { readonly least: number; readonly newest: number } | null;
  /** Why it may run no group, as it said last; null: it may. */
  readonly unfit?: string | null;
  /** Milliseconds that its votes take to be durable; of other nodes only where that is long. */
  readonly voteTime?: number;
  /** How far its clock is ahead of the reporting node's. Absent if that is not being measured. */
  readonly clockOffsetMs?: number;
  /** The node has announced that its agent is shutting down. This remains while it is offline. */
  readonly stopping?: true;
  /** Its agent has just started and has not yet opened all of its replicas. */
  readonly opening?: true;
  /** The conditions that only that node can see. Absent for the reporting node and older agents. */
  readonly findings?: readonly Finding[];
  /** The power supply, as the node last reported it. Absent if the node has no UPS. */
  readonly power?: StatedPower & { readonly low?: Readonly<Record<string, string>> };
}

/** One heartbeat link of a node. */
export interface LinkStatus {
  readonly address: string;
  readonly up: boolean;
  /** Only short packets arrive here: something on the way takes no longer ones. */
  readonly narrow?: boolean;
  /**
   * The node's heartbeats that arrived on this link since the reporting agent started. This key and
   * the following ones are absent for the reporting node and for agents of older versions.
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
}

/** One group. */
export interface GroupStatus {
  readonly name: string;
  /** Absent if the group has no `endpoint`. */
  readonly endpoint?: EndpointStatus;
  /** Node that owns it; null when it is released or unknown. */
  readonly owner: string | null;
  readonly state: GroupState;
  /** As they are on the node that answers. */
  readonly resources: readonly ResourceStatus[];
  /** Where an operator moved it: it stays there. Null: it was not moved, or that ended. */
  readonly movedTo?: string | null;
  /** The newest decision about it, in one sentence. */
  readonly reason?: string;
  readonly epoch?: number;
  /** It fails over only after its active node has been fenced. */
  readonly requiresFence?: true;
  /** By node: why it will not run there for now. */
  readonly failed?: Readonly<Record<string, string>>;
  /** By node: the same with how often, and in how many milliseconds it may try again by itself. */
  readonly failures?: Readonly<Record<string, GroupFailure>>;
  /** Nodes that do not take it, since they missed a push that changed it; absent: none. */
  readonly oldFile?: readonly string[];
  /** Nodes whose search for stray copies delays starts of the group on this node; absent: none. */
  readonly searching?: readonly string[];
  /** Stray copies on this node that could not be stopped, each with the reason; absent: none. */
  readonly strays?: readonly string[];
  /** By node: what it lacks to start the group, though it would try; absent: none lacks anything. */
  readonly unready?: Readonly<Record<string, string>>;
  /** The newest decision about it: what is done, which rule applied, what was known. */
  readonly why?: DecisionStatus;
  /** Most wanted first. */
  readonly candidates?: readonly CandidateStatus[];
  /** For an instance: the name of its group, which has `everywhere = true`. */
  readonly instanceOf?: string;
  /** Its named checks. A check without a weight is required. */
  readonly checks?: readonly { readonly name: string; readonly weight?: number }[];
  /** Its colocation constraints: the groups that are placed with it, in order of priority. */
  readonly ties?: {
    readonly placed: readonly string[];
    readonly partners: readonly string[];
    readonly rivals: readonly string[];
  };
}

/** A decision as data. */
export interface DecisionStatus {
  readonly action: "none" | "take" | "release" | "wait";
  /** Who is expected to own the group next. */
  readonly to?: string;
  readonly rule: string;
  readonly text: string;
  readonly known: Readonly<Record<string, string | number | boolean>>;
}

/** A node that may run the group. */
export interface CandidateStatus {
  readonly node: string;
  /** What speaks against it now, as the end of a sentence about it; null: nothing. */
  readonly against: string | null;
  /** How many of the group's ping targets it reaches, of how many; null: not known. */
  readonly reaches: number | null;
  readonly of: number;
  /** The sum of the weights of the group's checks that fail on it; absent: 0. */
  readonly penalty?: number;
}

/** One volume, as its replica on the node that answers sees it. */
export interface VolumeStatus {
  readonly name: string;
  readonly role: "Primary" | "Secondary" | "Unknown";
  readonly disk: DiskState;
  /** The worst of the connections to its peers. */
  readonly connection: ConnectionState;
  readonly peers: readonly PeerStatus[];
  /** Nodes that hold every acknowledged write. */
  readonly upToDate: readonly string[];
  /** While the cluster state is unknown: `upToDate` as the reporting node last stored it. */
  readonly lastUpToDate?: readonly string[];
  readonly generation: string;
  /** I/O waits: for the lease, for a peer, or for the record. */
  readonly frozen?: boolean;
  /** Writes wait for room on the disk here. */
  readonly full?: true;
  /** Requests are waiting for a disk that has completed none for 10 s. */
  readonly unresponsive?: true;
  /** Bytes that the replica here holds; without one, as in the configuration. */
  readonly size?: number;
  /** It is to hold more: what is still to come, and what stands against it. */
  readonly growth?: GrowthReport;
  /** Memory of the data plane for the dirty bitmap and for the activity log here, bytes. */
  readonly memory?: { readonly bitmap: number; readonly log: number };
  /** Why the replica here is not served, where it is not. */
  readonly failure?: string;
  /** The backing file that the replica has open was deleted or replaced, as a sentence. */
  readonly fileLost?: string;
  /** By node: why its disk is believed to have been changed outside bascule. */
  readonly changed?: Readonly<Record<string, string>>;
  /** Why the replicas are not connected, and no connection is tried. */
  readonly standAlone?: string;
  /** Both replicas have data of their own; see `bascule volume discard`. */
  readonly split?: Split;
  /** An operator gave up the data here; the resync that replaces them is to come or runs. */
  readonly discard?: boolean;
  /** The last finished verify that was led from here. */
  readonly verified?: Verified;
  /** A verification has found a difference that has not been repaired. */
  readonly differs?: boolean;
  /** The snapshots, if the replica has a store. */
  readonly store?: SnapshotsReport;
  readonly backup?: BackupStatus;
  readonly offsite?: BackupStatus;
  readonly restoreTest?: RestoreTestStatus;
  readonly copyProblems?: readonly CopyProblem[];
  readonly shared?: SharedStatus;
  /** `/dev/nbdN`, where this node's kernel has the volume. */
  readonly device?: string;
  /** What carries the I/O of the data plane here. */
  readonly engine?: {
    readonly name: "io_uring" | "epoll";
    /** With which flags, or why it is not io_uring. */
    readonly why: string;
  };
  /** NBD clients connected here. */
  readonly clients?: number;
  /** What clients asked for here since the data plane started, by kind of request. */
  readonly io?: Readonly<Record<IoKind, IoStatus>>;
}

/** A peer of a volume. */
export interface PeerStatus {
  readonly node: string;
  readonly disk: string;
  readonly outOfSyncBytes: number;
  readonly connection?: ConnectionState;
  /** Why there is no connection now; it is tried again. */
  readonly why?: string;
  /** What is wrong with the network between. */
  readonly path?: string;
  /** While a resync runs. */
  readonly resync?: WalkProgress;
  /** While a verify runs. */
  readonly verify?: WalkProgress;
}

/** A node that uses a removed key. */
export interface RemovedKey {
  readonly node: string;
  /** Id of the key. */
  readonly key: number;
  /** False: the node has been online since before the removal, and is still admitted. */
  readonly refused: boolean;
}
