/**
 * The inputs and outputs of the pure core.
 *
 * The agent passes {@linkcode ClusterEvent}s to `step` and carries out the {@linkcode
 * ClusterEffect}s **in sequence**. An effect that follows a `persist` must wait until that
 * `persist` is durable.
 */
import type { Config } from "../config/types.ts";
import type { FileMemory } from "./config_hints.ts";
import type {
  Frame,
  GroupRecord,
  Mint,
  Note,
  ReplicaReport,
  SeenVotes,
  VoterLogRecord,
} from "./messages.ts";
import type { MigrationEffect, MigrationEvent } from "./migration.ts";
import type { OperatorCommand } from "./operator_command.ts";
import type { UpsReport } from "./power.ts";
import type { AttachmentEvent, SharingEffect } from "./shared.ts";
import type { ClientInterface } from "./client_network.ts";
import type { EndpointReports } from "./endpoint_reports.ts";

/** Everything that can happen to the core. */
export type ClusterEvent =
  /** Time passed. Several times a keepalive; what is due is done at the next one. */
  | { readonly type: "tick" }
  | AttachmentEvent
  | { readonly type: "frame"; readonly link: number; readonly frame: Frame }
  | { readonly type: "replica"; readonly volume: string; readonly report: ReplicaReport }
  /** The pending generation is durable in the superblock: the answer to a `mint` effect. */
  | {
    readonly type: "minted";
    readonly volume: string;
    readonly generation: string;
    /** It is not: the replica has become a mixture and can be taken no more. */
    readonly unfit?: true;
  }
  /**
   * The Primary's volume asks: a member missed a write or FLUSH, or a joined target may be added.
   *
   * `version`: of the newest record the volume knows (default: the core's own at receipt). Both are
   * settled by a `record` effect of a **higher** version and by nothing else; until then a target that
   * may be grown counts for acknowledgement. A `grow` is proposed on exactly that version or dropped.
   */
  | {
    readonly type: "shrink" | "grow";
    readonly volume: string;
    readonly epoch: number;
    readonly replicaId: string;
    readonly reason: string;
    readonly version?: number;
  }
  /** The runner's answers to `start` and `stop`. */
  | { readonly type: "started"; readonly group: string; readonly epoch: number }
  | {
    readonly type: "startFailed";
    readonly group: string;
    readonly epoch: number;
    readonly reason: string;
  }
  /** `clean`: stopped in order, drained, flushed on all members, Secondary. Only then is it released. */
  | {
    readonly type: "stopped";
    readonly group: string;
    readonly epoch: number;
    readonly clean: boolean;
  }
  /** A running resource failed beyond its restarts. */
  | { readonly type: "failed"; readonly group: string; readonly reason: string }
  /** What the group failed for was not there, and is now. */
  | { readonly type: "mended"; readonly group: string }
  /**
   * How a `fence` ended. `confirmed`: the node was certainly off, or reset by power, at some moment
   * since it was asked for.
   */
  | {
    readonly type: "fenced";
    readonly node: string;
    readonly attempt: number;
    readonly confirmed: boolean;
    /** What the methods said. */
    readonly detail: string;
  }
  | { readonly type: "command"; readonly id: number; readonly command: OperatorCommand }
  /** The group failed here before this run, and may not run here for as long as after so many failures. */
  | { readonly type: "failedBefore" } & PastFailure
  /** The own votes were made durable, which took so many milliseconds. */
  | { readonly type: "voted"; readonly took: number }
  /** This node may run no group, for this reason; null: it may. */
  | { readonly type: "unfit"; readonly reason: string | null }
  /** By group: what this machine lacks to start it. */
  | { readonly type: "unready"; readonly groups: Readonly<Record<string, string>> }
  /** Which ping targets answer this node; those that were not measured yet are left out. */
  | { readonly type: "reach"; readonly targets: Readonly<Record<string, boolean>> }
  /** The result of a poll of one of this node's UPSes. */
  | { readonly type: "ups"; readonly id: string; readonly report: UpsReport }
  /** The interfaces of this node's virtual IP addresses, whenever they change. */
  | { readonly type: "interfaces"; readonly interfaces: readonly ClientInterface[] }
  /** The reports that the next heartbeats carry. */
  | { readonly type: "endpoints"; readonly groups: EndpointReports }
  /** Whether every network interface that a virtual IP address would use has a carrier. */
  | { readonly type: "carrier"; readonly present: boolean }
  /**
   * The configuration file holds another, good configuration; null: the one that runs, or none that
   * is good. `live`: it can be run without a restart of the agent.
   */
  | {
    readonly type: "file";
    readonly found: { readonly config: Config; readonly live: boolean } | null;
  }
  /** How a `keepHold` of some length ended. */
  | { readonly type: "holdKept"; readonly durable: boolean }
  /** Nothing is there any more of what an earlier run left of the group. */
  | { readonly type: "swept"; readonly group: string }
  /** The answer to a `search` effect. */
  | { readonly type: "searched"; readonly group: string }
  /** Answers an `enforceLeases` effect that has `on`. */
  | { readonly type: "leasesEnforced" }
  /** Earlier runs have died so often, one after the other, soon after they had the group running. */
  | { readonly type: "crashLoop"; readonly group: string; readonly deaths: number }
  | MigrationEvent
  /** SIGTERM: stop and release everything, announce the stop, then `shutdownDone`. */
  | { readonly type: "shutdown" };

/** A failure of a group that an earlier run remembers. */
export interface PastFailure {
  readonly group: string;
  readonly reason: string;
  readonly failures: number;
  /** Of the group's record then: a later cleanup forgets the failure. */
  readonly cleanups: number;
}

/** Everything the core can ask for. Carried out in order. */
export type ClusterEffect =
  /** Append to the voter's log and fsync before anything that follows. */
  | { readonly type: "persist"; readonly record: VoterLogRecord }
  /** How far the other voters are, to be durable by and by. */
  | { readonly type: "remember"; readonly seen: Readonly<Record<string, SeenVotes>> }
  /** To be stored for the next run; nothing waits for it. */
  | { readonly type: "rememberFiles"; readonly memory: FileMemory }
  /** The next run's voter is to refuse takes for so many milliseconds, answered by `holdKept`; 0: no longer. */
  | { readonly type: "keepHold"; readonly length: number }
  /** What an earlier run left of the group is not adopted: it is to go. Answered by `swept`. */
  | { readonly type: "sweep"; readonly group: string; readonly reason: string }
  /** Stop resources of the group that run although this node has not started them. Answered by `searched`. */
  | { readonly type: "search"; readonly group: string }
  /** While this is on, no resource of the group is started or restarted. */
  | { readonly type: "deferStarts"; readonly group: string; readonly on: boolean }
  /** The own voter's state is of the past: it is moved away, and this run ends. */
  | { readonly type: "forget"; readonly reason: string }
  /** To one node, or to all, over every link. */
  | { readonly type: "send"; readonly to: string | "*"; readonly frame: Frame }
  /**
   * Write the pending generation into the superblock, then answer `minted`. `epoch`: of the take that it
   * is for. A Primary of an earlier one is served no more.
   */
  | ({ readonly type: "mint" } & Mint)
  /** The disk of this replica is a copy of another node's, `node`; empty: nothing tells which is. */
  | { readonly type: "disown"; readonly volume: string; readonly node: string }
  /** The own replica has no writes of its own and may be overwritten, see `groups/replica_orders.ts`. */
  | { readonly type: "giveWay"; readonly volume: string }
  /** The group's known-chosen record, for its volumes (upToDate, epoch, generation). */
  | { readonly type: "record"; readonly group: string; readonly record: GroupRecord }
  /** A take was proposed and may end in a start: what changes nothing may begin ahead of it. */
  | { readonly type: "warmUp"; readonly group: string }
  /** TAKE is known chosen: start in order, adopting what is left and not swept; `part`: only these volumes. */
  | {
    readonly type: "start";
    readonly group: string;
    readonly record: GroupRecord;
    readonly part?: readonly string[];
  }
  /** Stop in reverse order. `forced`: deposed by a newer epoch, no time to ask; else drain and flush. */
  | {
    readonly type: "stop";
    readonly group: string;
    readonly epoch: number;
    readonly forced: boolean;
  }
  /** The lease of the group lasts until this time (0: none, Infinity: sole). */
  | {
    readonly type: "lease";
    readonly group: string;
    readonly epoch: number;
    readonly until: number;
    /** Until then it holds whatever a later run of this node does. */
    readonly kept: number;
    /** As `until`, or `WITHDRAWN` where another node may serve: no `sole` mark counts then. */
    readonly forVolumes: number;
  }
  /** Lease lost: addresses go at once, processes stay, I/O freezes by itself. */
  | { readonly type: "suspend"; readonly group: string }
  /** Lease of the own epoch is back and nobody took over. */
  | { readonly type: "resume"; readonly group: string }
  /** Switch a node off or reset it by power; answered by `fenced` with the same attempt. */
  | { readonly type: "fence"; readonly node: string; readonly attempt: number }
  | { readonly type: "commandDone"; readonly id: number; readonly error?: string }
  /** Maintenance begins or ends: while it lasts no resource is started or stopped for what it does. */
  | { readonly type: "maintenance"; readonly on: boolean }
  /** While this is on, no resource outlives its lease, even in maintenance mode. */
  | { readonly type: "enforceLeases"; readonly on: boolean }
  /** Another configuration runs from now on; it differs in nothing that needs a restart. */
  | { readonly type: "config"; readonly config: Config }
  | MigrationEffect
  | { readonly type: "shutdownDone" }
  | SharingEffect
  /** One decision or observation, with what was known. One line in the log, one entry in the journal. */
  | { readonly type: "note"; readonly note: Note };

/** In the place of a lease's end: there is none, and the `sole` mark does not stand in for it. */
export const WITHDRAWN = -1;
