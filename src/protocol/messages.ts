/**
 * The records and messages of the cluster protocol.
 *
 * Times are milliseconds on one monotonic clock. No decision depends on the wall clock.
 *
 * @module
 */
import type { Failure } from "./failure.ts";
import type { OutageTiming } from "./outage_timing.ts";
import type { ConfigHints } from "./config_hints.ts";
import type { GroupHints } from "./group_hints.ts";
import type { StatedPower } from "./power.ts";
import type { MigrationHints } from "./migration.ts";
import type { StatedShutdown } from "./shutdown_plan.ts";
import type { StatedTiming } from "./timing.ts";
import type { Rule } from "../explanations/rules.ts";
import type { StatedNetwork } from "./client_network.ts";
import type { EndpointReports } from "./endpoint_reports.ts";

/** Identifies one agent process. The incarnation is stored durably and increases at each start. */
export interface NodeIncarnation {
  readonly node: string;
  readonly incarnation: number;
}

/**
 * Identifies one attempt to read or change a register, and is never reused. Ballots are ordered by
 * `n`, then `node`, then `incarnation`.
 */
export interface Ballot extends NodeIncarnation {
  readonly n: number;
}

/** The inclusive range of cluster protocol versions that an agent supports. */
export interface ProtocolRange {
  readonly least: number;
  readonly newest: number;
}

/** The name of a CASPaxos register: `cluster`, or `group:NAME`. */
export type RegisterName = "cluster" | `group:${string}`;

/** The part of a group's record that describes one volume. */
export interface VolumeRecord {
  /**
   * The hexadecimal ID of the data's current generation. Only a replica with this generation may
   * become Primary.
   */
  readonly generation: string;
  /**
   * The in-sync set: the replicas that have every acknowledged write. These are IDs from the
   * superblocks, not node names.
   */
  readonly upToDate: readonly string[];
}

/**
 * The record of a group. If `owner` is null, the group is released and any eligible node may take
 * it immediately.
 */
export interface GroupRecord {
  readonly version: number;
  readonly epoch: number;
  readonly owner: NodeIncarnation | null;
  readonly volumes: Readonly<Record<string, VolumeRecord>>;
  /**
   * The target of a manual move. It overrides `prefer`, and the group does not fail back from it.
   */
  readonly wanted?: string;
  /** The number of `cleanup` commands. A ban that began under a lower number has been lifted. */
  readonly cleanups?: number;
  /**
   * The lineage of the group's data since its last forced promotion. The default is the cluster's
   * lineage.
   */
  readonly lineage?: string;
  /**
   * An administrator has stopped the group, so an owner starts only its volumes. Requires protocol
   * version 2.
   */
  readonly stopped?: boolean;
  /**
   * The group was stopped when this epoch was taken, so only its volumes run in this epoch, even if
   * `stopped` is cleared. Requires protocol version 2.
   */
  readonly bare?: boolean;
  /**
   * The node that released the group for a `stop` or `start` command. It overrides `prefer` at the
   * next take. Requires protocol version 2.
   */
  readonly last?: string;
}

/** A node and the random ID of its voter state. A node that loses its state gets a new ID. */
export interface Voter {
  readonly node: string;
  readonly voterId: string;
}

/** The value of the `cluster` register. */
export interface ClusterRecord {
  readonly version: number;
  readonly voters: readonly Voter[];
  readonly votersVersion: number;
  /**
   * Identifies the history of the cluster's data, and is generated with the first record. A forced
   * promotion gives a group its own lineage (see {@linkcode GroupRecord}).
   */
  readonly lineage: string;
  readonly standby: readonly string[];
  readonly maintenance: boolean;
  /** The version of the cluster protocol in use. The default is 1, and it is never lowered. */
  readonly protocol?: number;
  /** Hash of the configuration that an operator pushed last. */
  readonly config?: string;
  /**
   * In `fencing` mode, the node that decides alone because its peer was fenced or handed over its
   * vote at shutdown. It is removed when the peer has copied every register and votes again.
   */
  readonly solo?: string;
  /**
   * Increases when an administrator overrides a missing quorum. All registers then start empty, and
   * nodes in a lower era freeze until they are admitted. Two nodes never generate the same era. The
   * default is 0.
   */
  readonly era?: number;
  /**
   * The nodes that lost their vote when the era began. They are readmitted once they are reachable.
   */
  readonly dropped?: readonly string[];
  /**
   * The previous voter list, if this record replaces one voter with another or adds a third voter
   * to a pair. See `register/voter_swap.ts`.
   */
  readonly former?: readonly Voter[];
}

/**
 * The owner from which a proposal takes a group. It is stored with the value, so that voters can
 * refuse any ACCEPT of that value while they still grant the owner's lease.
 */
export interface Takes extends NodeIncarnation {
  readonly epoch: number;
}

/**
 * A generation that must be durable on the local replica before a record that names it is proposed.
 */
export interface PendingGeneration {
  readonly volume: string;
  readonly generation: string;
  /** The epoch of the take that needs the generation. */
  readonly epoch?: number;
}

/** A proposed value as a voter stores it, with the owner from which it takes the group. */
export interface Proposal {
  readonly value: GroupRecord | ClusterRecord;
  readonly takes?: Takes;
}

/** A voter's promise to let no other node take a group from this owner for at least `deadtime`. */
export interface Grant extends NodeIncarnation {
  readonly epoch: number;
  /** Sequence number of the owner's heartbeat that is granted. */
  readonly seq: number;
  /** For how many milliseconds the voter refuses takes from any incarnation of that node. */
  readonly window?: number;
}

/** The states of a replica's disk, named as in DRBD. */
export type DiskState = "UpToDate" | "Consistent" | "Outdated" | "Inconsistent" | "Diskless";

/** The state of a replica as its node reports it in heartbeats. It is a hint and proves nothing. */
export interface ReplicaHealth {
  /** Empty when there is no readable metadata. */
  readonly replicaId: string;
  readonly disk: DiskState;
  /** Generation in the superblock. */
  readonly generation: string;
  /** Durable epoch in the superblock. */
  readonly epoch: number;
  /**
   * The last writes may be missing, because the disk has a volatile cache and the machine rebooted
   * without a clean shutdown.
   */
  readonly unclean: boolean;
  /**
   * Whether bascule has never written to the replica. With `zero` it is known to read as zeroes,
   * and with `unknown` its content is unknown.
   */
  readonly blank: "no" | "zero" | "unknown";
  /** The disk was already labelled as belonging to this node before the agent started. */
  readonly bound?: boolean;
  /**
   * A counter that advances on all members while the volume is written. A lower value reveals an
   * old copy of a disk.
   */
  readonly mark?: number;
  /** Present while the other replica is absent: the earlier generations that it may have. */
  readonly aheadOf?: readonly string[];
  /** Why the disk is Inconsistent, if another program has used it. The text is for display only. */
  readonly changed?: string;
  /** The I/O thread of a shared volume's Primary is blocked, so it responds to no attachment. */
  readonly blocked?: boolean;
}

/** The ban of a node from running a group, as that node reports it. */
export interface GroupFailure extends Omit<Failure, "resource" | "retry" | "symptom"> {
  /** After an unclean stop: the failure that made the stop necessary. */
  readonly cause?: string;
  /** Failures since the last cleanup that have not aged out. */
  readonly count: number;
  /** Milliseconds until the ban ends. If it is absent, only a cleanup ends the ban. */
  readonly againIn?: number;
  /**
   * Milliseconds until the node retries the group, provided that no other node can run it. If it is
   * absent, the ban forbids the node even then.
   */
  readonly retryIn?: number;
  /** With `retryIn`: the milliseconds for which the group has served on the node, for its rank. */
  readonly servedFor?: number;
  /** With `retryIn`: the epoch of the node's latest turn, or 0. A node of 0.6.0 does not state it. */
  readonly lastTurn?: number;
  /** The reason why the latest retry has failed, if it differs from `reason`. */
  readonly latest?: string;
  /**
   * The group's volumes are Secondary on that node, so resources that may still be running cannot
   * write to them.
   */
  readonly released?: boolean;
}

/** The phase of an agent as its peers see it. `stopping` announces a planned shutdown. */
export type AgentPhase = "starting" | "running" | "stopping";

/** The progress (`votes`) that was observed of a voter, with its ID and its incarnation (`run`). */
export interface SeenVotes {
  readonly voterId: string;
  readonly run: number;
  readonly votes: number;
  /** The voter's era. It is omitted if it is 0. */
  readonly era?: number;
  /**
   * This field is set only for the local voter, and is never sent. See `isFilled` in
   * `register/blank_voters.ts`.
   */
  readonly filled?: { readonly votersVersion: number; readonly registers: number };
}

/**
 * The message that a node sends on every link once per `keepalive`, and immediately when its state
 * changes.
 */
export interface Heartbeat extends ConfigHints, GroupHints, MigrationHints {
  readonly type: "HEARTBEAT";
  /** The newest frame that the sender has received from each peer. */
  readonly heard: Readonly<Record<string, { readonly incarnation: number; readonly seq: number }>>;
  /** The lease requests: the epoch of each group that the sender owns. */
  readonly asks: Readonly<Record<string, number>>;
  /**
   * The longer window that the sender requests for its leases before a restart in place, in
   * milliseconds.
   */
  readonly hold?: number;
  /** The leases that the sender's voter has granted, by group. */
  readonly grants: Readonly<Record<string, Grant>>;
  /**
   * The newest known-chosen version of each register. A node that sees a higher version than its
   * own reads the register.
   */
  readonly known: Readonly<
    Record<string, { readonly version: number; readonly ballot: Ballot }>
  >;
  /** The sender's configured `deadtime` in milliseconds. */
  readonly deadtime: number;
  readonly timing?: StatedTiming;
  readonly voterId: string;
  /** The version of the voter list that the sender's voter accepted last. */
  readonly votersVersion?: number;
  /**
   * The number of registers that have a record which this voter does not hold. It does not count
   * towards their quorums yet.
   */
  readonly lacks: number;
  /**
   * The number of group registers in which this voter holds a value. A joining voter must hold none
   * from an earlier membership.
   */
  readonly holds: number;
  readonly speaks: ProtocolRange;
  /**
   * The era of the cluster record that the sender's voter accepted last. It is omitted if it is 0.
   */
  readonly era?: number;
  readonly phase: AgentPhase;
  /** See `groups/stopping/shutdown_plan.ts`. */
  readonly shutdown?: StatedShutdown;
  /** The unreachable nodes that have shut down cleanly. See `groups/conditions/stopped_nodes.ts`. */
  readonly stoppedNodes?: readonly string[];
  readonly replicas: Readonly<Record<string, ReplicaHealth>>;
  /** The groups that the sender is currently banned from running. */
  readonly failed: Readonly<Record<string, GroupFailure>>;
  /**
   * Whether each ping target responds to the sender, and whether each check (`check:NAME`) passes.
   * Those without a result are omitted.
   */
  readonly reach: Readonly<Record<string, boolean>>;
  readonly network?: StatedNetwork;
  /** `age`: the milliseconds since the reports were made. */
  readonly endpoints?: { readonly age: number; readonly groups: EndpointReports };
  /**
   * The milliseconds that the sender needs to make a vote durable. It is sent only if that is slow.
   */
  readonly voteTime?: number;
  /** The reason why the sender may not run any group, if there is one. */
  readonly unfit?: string;
  /** Absent if the node has no UPS. */
  readonly power?: StatedPower;
  /** This voter's progress when its agent started, and now. See `voters/restored_voters.ts`. */
  readonly votes?: { readonly begun: number; readonly now: number };
  /** The voters that have lost votes, each with the progress that the sender saw earlier. */
  readonly forgot?: Readonly<Record<string, SeenVotes>>;
  /**
   * The IDs of the sender's cluster keys, if it has more than one. See `agent/links/key_ring.ts`.
   */
  readonly keys?: readonly number[];
  /** The data of the notifier, which validates it. The core ignores it. See `status/notify`. */
  readonly notices?: unknown;
  /** Added and read outside the core: see `agent/links/link_meter.ts`. */
  readonly probe?: LinkProbe;
}

/** The part of a heartbeat with which the loss and the round-trip time of links are measured. */
export interface LinkProbe {
  /** The number of heartbeats that the sender's process has sent, including this one. */
  readonly n: number;
  /** The sender's timestamp. */
  readonly at: number;
  /** By node and link: the node's last timestamp plus the time since its arrival, or null. */
  readonly echo: Readonly<Record<string, readonly (number | null)[]>>;
}

/**
 * The first phase of an operation. `takes` announces a take, so that a voter can refuse it early.
 */
export interface Prepare {
  readonly type: "PREPARE";
  readonly register: RegisterName;
  readonly votersVersion: number;
  /** The era of the assumed voter list. It is omitted if it is 0. */
  readonly era?: number;
  readonly ballot: Ballot;
  readonly takes?: Takes;
}

/** A voter's positive answer to PREPARE, with the value that it accepted last. */
export interface PromiseMessage {
  readonly type: "PROMISE";
  readonly register: RegisterName;
  readonly ballot: Ballot;
  readonly voterId: string;
  readonly accepted?: { readonly ballot: Ballot; readonly proposal: Proposal };
}

/** The second phase of an operation, which asks a voter to store a value. */
export interface Accept {
  readonly type: "ACCEPT";
  readonly register: RegisterName;
  readonly votersVersion: number;
  /** The era of the assumed voter list. It is omitted if it is 0. */
  readonly era?: number;
  readonly ballot: Ballot;
  readonly proposal: Proposal;
}

/**
 * A voter's positive answer to ACCEPT. For a take, it counts as a grant from the time at which the
 * ACCEPT was sent.
 */
export interface Accepted {
  readonly type: "ACCEPTED";
  readonly register: RegisterName;
  readonly ballot: Ballot;
  readonly voterId: string;
}

/**
 * A voter's negative answer. The voter has promised a higher `ballot`, has a different
 * `votersVersion` or is not listed, has recently `granted` the owner's lease, or has just
 * `restarted`.
 *
 * `noState` only answers a PREPARE. The voter keeps the promise, but holds no value in the
 * register, and cannot tell whether it should because the voters have changed. Such answers count
 * only under the rules in `register/blank_voters.ts`.
 */
export interface Refused {
  readonly type: "REFUSED";
  readonly register: RegisterName;
  /** The ballot that is refused. */
  readonly ballot: Ballot;
  readonly phase: "PREPARE" | "ACCEPT";
  readonly why: "ballot" | "votersVersion" | "granted" | "restarted" | "noState";
  /** The higher ballot that the voter has promised, if `why` is `ballot`. */
  readonly promised?: Ballot;
  /**
   * For `granted` and `restarted`: the milliseconds until the refusal ends, unless a further grant
   * extends it.
   */
  readonly waitMs?: number;
  readonly votersVersion: number;
}

/** The body of an authenticated frame between agents. */
export type Message = Heartbeat | Prepare | PromiseMessage | Accept | Accepted | Refused;

/** An authenticated frame. The codec is in `wire`, replay and incarnation checks are in the core. */
export interface Frame extends NodeIncarnation {
  /**
   * Increases by one with every frame of this agent process, regardless of its type and recipient.
   */
  readonly seq: number;
  /** The protocol version of the body, which is the version that the sender currently uses. */
  readonly protocol: number;
  readonly body: Message;
}

/** The state of a local replica, which its worker thread reports whenever it changes. */
export interface ReplicaReport extends ReplicaHealth {
  readonly role: "Primary" | "Secondary";
  /**
   * The epoch of the superblock's `sole` mark, or null. The mark counts only if it was written
   * since the last boot or `sole_boot` is set.
   */
  readonly sole: number | null;
  /**
   * The pending generation, which the superblock stores beside the current one until it is known to
   * be chosen.
   */
  readonly pending: string | null;
  /** The lineage of the replica's data, if it has one yet. */
  readonly lineage?: string;
  /** The Primary's disk has failed, and it serves or is about to serve from its peer's disk. */
  readonly throughPeer?: boolean;
  /** A Primary that answers no request for lack of a lease. */
  readonly frozen?: boolean;
  /**
   * In `survivor` mode, the replica may have acknowledged writes that the other replica never
   * received.
   */
  readonly wroteAlone?: boolean;
  /**
   * In `survivor` mode, the cluster core has allowed this replica to be overwritten by the other
   * one.
   */
  readonly givesWay?: boolean;
}

/** An entry for the event log: a decision or an observation, with the facts behind it. */
export interface LogEvent {
  readonly level: "debug" | "info" | "warning" | "error";
  /** The stable name of the kind of event, such as `peer-dead`, `take` or `lease-lost`. */
  readonly rule: Rule;
  readonly group?: string;
  readonly node?: string;
  /** The message for the administrator. */
  readonly text: string;
  /** The facts that were known at the time. */
  readonly known: Readonly<Record<string, string | number | boolean>>;
  /**
   * Write the entry only to the agent's log. Such entries can be so frequent that they would
   * displace all others from the event log.
   */
  readonly fleeting?: true;
  /** Set if neither the text nor the facts quote a program, so that the status port may show them. */
  readonly public?: boolean;
  readonly timing?: OutageTiming;
}

/** One entry of the voter's append-only log. */
export type VoterLogRecord =
  | { readonly kind: "identity"; readonly voterId: string }
  | { readonly kind: "promise"; readonly register: RegisterName; readonly ballot: Ballot }
  | {
    readonly kind: "accept";
    readonly register: RegisterName;
    readonly ballot: Ballot;
    readonly proposal: Proposal;
    /**
     * For a group's register, the era in which the value was accepted. It is omitted if it is 0.
     */
    readonly era?: number;
  };

/** State of a node as `status` shows it. */
export type NodeState = "online" | "late" | "offline" | "standby";

/** The state of a group on this node, or its state elsewhere as far as the record shows it. */
export type GroupState =
  | "stopped"
  | "taking"
  | "starting"
  | "running"
  | "stopping"
  | "frozen"
  | "failed"
  /** The recorded or possible owner is unreachable, and may still be serving the group. */
  | "unknown";
