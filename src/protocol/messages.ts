/**
 * The records and messages of the cluster protocol.
 *
 * Times are milliseconds on one monotonic clock. No decision depends on the wall clock.
 *
 * @module
 */
import type { ConfigHints } from "./config_hints.ts";
import type { GroupHints } from "./group_hints.ts";
import type { StatedPower } from "./power.ts";
import type { MigrationHints } from "./migration.ts";
import type { StatedShutdown } from "./shutdown_plan.ts";
import type { Rule } from "../journal/rules.ts";
import type { StatedNetwork } from "./client_network.ts";
import type { EndpointReports } from "./endpoint_reports.ts";

/** One run of an agent: incarnation is durable and raised at each start. */
export interface NodeIncarnation {
  readonly node: string;
  readonly incarnation: number;
}

/** Never used twice. Ordered by n, then node, then incarnation. */
export interface Ballot extends NodeIncarnation {
  readonly n: number;
}

/** Versions of the cluster protocol that an agent speaks, both included. */
export interface ProtocolRange {
  readonly least: number;
  readonly newest: number;
}

/** The name of a CASPaxos register: `cluster`, or `group:NAME`. */
export type RegisterName = "cluster" | `group:${string}`;

/** What the cluster agrees on about one volume. */
export interface VolumeRecord {
  /** Hex id of the data's present generation; only a replica that bears it may take. */
  readonly generation: string;
  /** Replica ids (from superblocks, not node names) that hold every acknowledged write. */
  readonly upToDate: readonly string[];
}

/** The record of a group. `owner: null` means released: anybody eligible may take at once. */
export interface GroupRecord {
  readonly version: number;
  readonly epoch: number;
  readonly owner: NodeIncarnation | null;
  readonly volumes: Readonly<Record<string, VolumeRecord>>;
  /** Where an operator moved the group: goes before `prefer`, and nothing fails back from it. */
  readonly wanted?: string;
  /** Raised by every `cleanup`: a node that failed the group under a lower number may run it again. */
  readonly cleanups?: number;
  /** Of the group's data since its last forced promotion; before one, the cluster's. */
  readonly lineage?: string;
  /** Since version 2. An operator has stopped it: an owner starts nothing but its volumes. */
  readonly stopped?: boolean;
  /** Since version 2. It was stopped when this epoch was taken: the epoch is for its volumes only, whatever follows. */
  readonly bare?: boolean;
  /** Since version 2. The node that released it for a stop or a start: it goes before `prefer` at the next take. */
  readonly last?: string;
}

/** A voter is a node with the random id of its state; lost state means another id. */
export interface Voter {
  readonly node: string;
  readonly voterId: string;
}

/** The record of the cluster itself. */
export interface ClusterRecord {
  readonly version: number;
  readonly voters: readonly Voter[];
  readonly votersVersion: number;
  /** Minted at the first record. A forced promotion gives its group another, see {@linkcode GroupRecord}. */
  readonly lineage: string;
  readonly standby: readonly string[];
  readonly maintenance: boolean;
  /** Version of the protocol in force: 1 unless it says otherwise, raised only, never lowered. */
  readonly protocol?: number;
  /** Hash of the configuration that an operator pushed last. */
  readonly config?: string;
  /**
   * `fencing`: the node that decides alone, because the other was switched off, or stopped and left it
   * its vote. It ends when the other has copied every register and votes again.
   */
  readonly solo?: string;
  /**
   * Raised when a promotion was forced without a quorum: every register begins anew, and whoever is in
   * a lower era freezes until it is admitted. No two nodes ever make the same. Default 0.
   */
  readonly era?: number;
  /** Voters that such a promotion left behind: they are admitted again when they are heard. */
  readonly dropped?: readonly string[];
  /** Where one voter takes the place of another: the voters before, see `register/voter_swap.ts`. */
  readonly former?: readonly Voter[];
}

/** The owner that a value removes; stored with the value, so every ACCEPT of it is subject to refusal. */
export interface Takes extends NodeIncarnation {
  readonly epoch: number;
}

/** A generation that must be durable in an own replica before the record that names it is proposed. */
export interface Mint {
  readonly volume: string;
  readonly generation: string;
  /** Of the take that it is for. */
  readonly epoch?: number;
}

/** What an acceptor stores: the value and whom it takes the group from. */
export interface Proposal {
  readonly value: GroupRecord | ClusterRecord;
  readonly takes?: Takes;
}

/** A voter's statement that it will not let anybody take `group` from this run for deadtime. */
export interface Grant extends NodeIncarnation {
  readonly epoch: number;
  /** Sequence number of the owner's heartbeat that is granted. */
  readonly seq: number;
  /** Milliseconds for which it refuses, whichever run of that node is named. The first release states none. */
  readonly window?: number;
}

/** Disk states in the field's words. */
export type DiskState = "UpToDate" | "Consistent" | "Outdated" | "Inconsistent" | "Diskless";

/** What a node tells the others about its replica of a volume: hints, never proof. */
export interface ReplicaHealth {
  /** Empty when there is no readable metadata. */
  readonly replicaId: string;
  readonly disk: DiskState;
  /** Generation in the superblock. */
  readonly generation: string;
  /** Durable epoch in the superblock. */
  readonly epoch: number;
  /** A boot without clean mark on a volatile cache: its last writes may be missing. */
  readonly unclean: boolean;
  /** `zero`: never written and known to read as zeroes; `unknown`: never written by us, content unknown. */
  readonly blank: "no" | "zero" | "unknown";
  /** The disk said before this run of the agent that it is this node's. */
  readonly bound?: boolean;
  /** Grows on all members while they are written to: an old copy of a disk shows by an older one. */
  readonly mark?: number;
  /** Present while the other replica is absent: the earlier generations that it may have. */
  readonly aheadOf?: readonly string[];
  /** Why the disk is Inconsistent, if another program has used it. For display only. */
  readonly changed?: string;
  /** The I/O thread of a shared volume's Primary is blocked, so it responds to no attachment. */
  readonly blocked?: boolean;
}

/** What keeps a group off a node that failed it, as that node tells the others. */
export interface GroupFailure {
  readonly reason: string;
  /** After an unclean stop: the failure that made the stop necessary. */
  readonly cause?: string;
  /** Failures since the last cleanup that have not aged out. */
  readonly count: number;
  /** Milliseconds until it may try again by itself; absent: only after a cleanup. */
  readonly againIn?: number;
  /** Its volumes are Secondary there: whatever may still run of the group writes to none of them. */
  readonly released?: boolean;
}

/** Life of an agent as the others see it; `stopping` announces a planned stop. */
export type AgentPhase = "starting" | "running" | "stopping";

/** How far a voter was under an id, in the run with this incarnation. */
export interface SeenVotes {
  readonly voterId: string;
  readonly run: number;
  readonly votes: number;
  /** Absent: the first one. */
  readonly era?: number;
  /** Only for the own voter, and never sent: see `isFilled` in `register/blank_voters.ts`. */
  readonly filled?: { readonly votersVersion: number; readonly registers: number };
}

/** HEARTBEAT. Sent every keepalive on every link, and at once when something changed. */
export interface Heartbeat extends ConfigHints, GroupHints, MigrationHints {
  readonly type: "HEARTBEAT";
  /** Newest frame heard of each peer. */
  readonly heard: Readonly<Record<string, { readonly incarnation: number; readonly seq: number }>>;
  /** Own groups, by epoch, for which the lease is asked. */
  readonly asks: Readonly<Record<string, number>>;
  /** The window that is asked for them, in milliseconds, before a restart in place. */
  readonly hold?: number;
  /** By group. */
  readonly grants: Readonly<Record<string, Grant>>;
  /** Newest known-chosen version of every register; whoever sees a higher one reads. */
  readonly known: Readonly<
    Record<string, { readonly version: number; readonly ballot: Ballot }>
  >;
  /** Milliseconds: leases of two lengths in one cluster would allow two owners. */
  readonly deadtime: number;
  readonly voterId: string;
  /** Of the cluster's record that this voter accepted last, if it is not 0. */
  readonly votersVersion?: number;
  /** Registers with a record of which this voter holds nothing: it makes no quorum there yet. */
  readonly lacks: number;
  /** Groups' registers of which it holds something: a voter that joins must not bring any of an old time. */
  readonly holds: number;
  readonly speaks: ProtocolRange;
  /** Of the cluster's record that this voter accepted last, if it is not 0. */
  readonly era?: number;
  readonly phase: AgentPhase;
  /** See `groups/shutdown_plan.ts`. */
  readonly shutdown?: StatedShutdown;
  readonly replicas: Readonly<Record<string, ReplicaHealth>>;
  /** Groups that may not run here for now. */
  readonly failed: Readonly<Record<string, GroupFailure>>;
  /** By ping target: whether it answers this node; those that were not measured yet are left out. */
  readonly reach: Readonly<Record<string, boolean>>;
  readonly network?: StatedNetwork;
  /** `age`: the milliseconds since the reports were made. */
  readonly endpoints?: { readonly age: number; readonly groups: EndpointReports };
  /** Milliseconds that its votes take to be durable, where that is long. */
  readonly voteTime?: number;
  /** Why this node may run no group; absent: it may. */
  readonly unfit?: string;
  /** Absent if the node has no UPS. */
  readonly power?: StatedPower;
  /** How far this voter was when its run began, and is now, see `voters/seen_votes.ts`. */
  readonly votes?: { readonly begun: number; readonly now: number };
  /** Voters that were further than they say now. */
  readonly forgot?: Readonly<Record<string, SeenVotes>>;
  /** Ids of the cluster's keys that it holds, where there are several: see `agent/links/key_ring.ts`. */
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

/** PREPARE. `takes` announces a takeover so that it can be refused early. */
export interface Prepare {
  readonly type: "PREPARE";
  readonly register: RegisterName;
  readonly votersVersion: number;
  /** Of the voters, if it is not 0. */
  readonly era?: number;
  readonly ballot: Ballot;
  readonly takes?: Takes;
}

/** PROMISE, with what the acceptor holds. */
export interface PromiseMessage {
  readonly type: "PROMISE";
  readonly register: RegisterName;
  readonly ballot: Ballot;
  readonly voterId: string;
  readonly accepted?: { readonly ballot: Ballot; readonly proposal: Proposal };
}

/** ACCEPT. */
export interface Accept {
  readonly type: "ACCEPT";
  readonly register: RegisterName;
  readonly votersVersion: number;
  /** Of the voters, if it is not 0. */
  readonly era?: number;
  readonly ballot: Ballot;
  readonly proposal: Proposal;
}

/** ACCEPTED. An ACCEPTED TAKE is a grant, dated at the ACCEPT's sending. */
export interface Accepted {
  readonly type: "ACCEPTED";
  readonly register: RegisterName;
  readonly ballot: Ballot;
  readonly voterId: string;
}

/**
 * REFUSED: another ballot, another votersVersion (or a voter that is not listed in it), an owner still
 * granted, a voter still in its wait after a restart.
 *
 * `noState` answers a PREPARE only: the promise is kept, but this voter holds nothing in the register
 * and, since a voter has been replaced in this cluster, cannot tell whether it should. Such answers
 * count only by the rules in `register/blank_voters.ts`.
 */
export interface Refused {
  readonly type: "REFUSED";
  readonly register: RegisterName;
  /** The ballot that is refused. */
  readonly ballot: Ballot;
  readonly phase: "PREPARE" | "ACCEPT";
  readonly why: "ballot" | "votersVersion" | "granted" | "restarted" | "noState";
  /** The higher promise, for `ballot`. */
  readonly promised?: Ballot;
  /** For `granted` and `restarted`: milliseconds until this voter refuses no longer, as it stands now. */
  readonly waitMs?: number;
  readonly votersVersion: number;
}

/** The body of an authenticated frame between agents. */
export type Message = Heartbeat | Prepare | PromiseMessage | Accept | Accepted | Refused;

/** An authenticated frame. The codec is in `wire`, replay and incarnation checks are in the core. */
export interface Frame extends NodeIncarnation {
  /** Grows by one with every frame of this run, whatever its type and addressee. */
  readonly seq: number;
  /** Version of the protocol that the body is written in: the one in force at its sender. */
  readonly protocol: number;
  readonly body: Message;
}

/** What the local replica's worker says; sent when anything in it changed. */
export interface ReplicaReport extends ReplicaHealth {
  readonly role: "Primary" | "Secondary";
  /** Epoch of the `sole` mark in the superblock, if it stands and was made in this boot (or sole_boot). */
  readonly sole: number | null;
  /** Pending generation in the superblock, kept beside the present one until it is known chosen. */
  readonly pending: string | null;
  /** Of its data; absent: it has none yet. */
  readonly lineage?: string;
  /** A Primary without a disk serves through its peer's, or is about to. */
  readonly throughPeer?: boolean;
  /** A Primary that answers no request for lack of a lease. */
  readonly frozen?: boolean;
  /** `survivor`: it may have acknowledged writes that the other replica never received. */
  readonly wroteAlone?: boolean;
  /** `survivor`: it was told that it may be overwritten. */
  readonly givesWay?: boolean;
}

/** A decision that explains itself. */
export interface Note {
  readonly level: "debug" | "info" | "warning" | "error";
  /** Stable word for the kind of event: `peer-dead`, `take`, `lease-lost`, `deposed`, … */
  readonly rule: Rule;
  readonly group?: string;
  readonly node?: string;
  /** One sentence for a person at 3 a.m. */
  readonly text: string;
  /** What was known. */
  readonly known: Readonly<Record<string, string | number | boolean>>;
  /** Only for the log: such notes may be so many that a journal would hold no others. */
  readonly fleeting?: true;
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
    /** In a group's register: of the cluster's record, if it is not 0. */
    readonly era?: number;
  };

/** State of a node as `status` shows it. */
export type NodeState = "online" | "late" | "offline" | "standby";

/** State of a group on this node, or as far as it is known from the record. */
export type GroupState =
  | "stopped"
  | "taking"
  | "starting"
  | "running"
  | "stopping"
  | "frozen"
  | "failed"
  /** Its owner on record, or who may be that, is not heard: it may well serve. */
  | "unknown";
