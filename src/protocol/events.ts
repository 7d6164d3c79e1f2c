/**
 * The inputs and outputs of the pure core.
 *
 * The agent passes {@linkcode ClusterEvent}s to `step` and carries out the {@linkcode
 * ClusterEffect}s **in sequence**. An effect that follows a `persist` must wait until that
 * `persist` is durable.
 */
import type { Cause } from "../base/causes.ts";
import type { FailureFacts } from "./failure.ts";
import type { Config, GroupConfig } from "../config/types.ts";
import type { FileMemory, Remnants } from "./config_hints.ts";
import type {
  Frame,
  GroupRecord,
  LogEvent,
  PendingGeneration,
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

/** An input to the cluster core. */
export type ClusterEvent =
  /**
   * Signals that time has passed. It is sent several times per `keepalive`, and triggers any work
   * that is due.
   */
  | { readonly type: "tick" }
  | AttachmentEvent
  | { readonly type: "frame"; readonly link: number; readonly frame: Frame }
  | { readonly type: "replica"; readonly volume: string; readonly report: ReplicaReport }
  /** Answers a `mint` effect: the pending generation is now durable in the superblock. */
  | {
    readonly type: "minted";
    readonly volume: string;
    readonly generation: string;
    /**
     * The generation was not stored, because the replica has become Inconsistent and cannot be
     * promoted.
     */
    readonly unfit?: true;
  }
  /**
   * A Primary requests a change of the in-sync set. `shrink` removes a member that missed a write
   * or FLUSH, and `grow` adds a replica that has joined.
   *
   * `version` is that of the newest record that the volume knows, and defaults to the core's
   * version on receipt. Only a `record` effect with a **higher** version settles a request. Until
   * then, writes must wait for a replica that may be added. A `grow` is either proposed on exactly
   * that version or dropped.
   */
  | {
    readonly type: "shrink" | "grow";
    readonly volume: string;
    readonly epoch: number;
    readonly replicaId: string;
    readonly reason: string;
    readonly version?: number;
  }
  /** The group runner's answers to the `start` and `stop` effects. */
  | { readonly type: "started"; readonly group: string; readonly epoch: number }
  | {
    readonly type: "startFailed";
    readonly group: string;
    readonly epoch: number;
    readonly reason: string;
    readonly facts?: FailureFacts;
  }
  /**
   * `clean` means that the resources stopped normally, and the volumes are drained, flushed on all
   * members and Secondary. The group is released only then.
   */
  | {
    readonly type: "stopped";
    readonly group: string;
    readonly epoch: number;
    readonly clean: boolean;
  }
  /** A running resource has failed and has used up its restarts. */
  | {
    readonly type: "failed";
    readonly group: string;
    readonly reason: string;
    readonly facts?: FailureFacts;
  }
  /** The missing prerequisite that made the group fail is available again. */
  | { readonly type: "prerequisiteRestored"; readonly group: string }
  /**
   * The result of a `fence` effect. `confirmed` means that the node was certainly powered off or
   * power-cycled at some moment after the request.
   */
  | {
    readonly type: "fenced";
    readonly node: string;
    readonly attempt: number;
    readonly confirmed: boolean;
    /** The output of the fence methods. */
    readonly detail: string;
  }
  | { readonly type: "command"; readonly id: number; readonly command: OperatorCommand }
  /**
   * The group failed on this node before the agent started. The node is banned for the time that
   * corresponds to this number of failures.
   */
  | { readonly type: "failedBefore" } & PastFailure
  /** Making the local votes durable took `took` milliseconds. */
  | { readonly type: "voted"; readonly took: number }
  /** Gives the reason why this node may not run any group, or null once it may again. */
  | { readonly type: "unfit"; readonly reason: string | null }
  /** The prerequisites that are missing on this machine, by group. */
  | {
    readonly type: "unready";
    readonly groups: Readonly<Record<string, string>>;
    readonly causes?: Readonly<Record<string, Cause>>;
  }
  /** Whether each ping target responds to this node. Targets without a result yet are omitted. */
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
   * The configuration file holds a valid configuration that differs from the running one. `found`
   * is null if the file is unchanged or invalid. `live` means that it can be applied without
   * restarting the agent.
   */
  | {
    readonly type: "file";
    readonly found: { readonly config: Config; readonly live: boolean } | null;
  }
  /** The result of a `keepHold` effect. */
  | { readonly type: "holdKept"; readonly durable: boolean }
  /** All resources of the group that a previous agent process left running have been stopped. */
  | { readonly type: "swept"; readonly group: string }
  /** The answer to a `flush` effect. */
  | { readonly type: "flushed"; readonly group: string; readonly epoch: number }
  /** The answer to a `prepareHandover` effect. */
  | { readonly type: "handoverPrepared"; readonly group: string }
  /** The answer to a `testTarget` effect: why a start would fail, or null. */
  | { readonly type: "targetTested"; readonly id: string; readonly reason: string | null }
  /** The answer to a `findUsers` effect. A search that has failed counts as a use. */
  | { readonly type: "usersFound"; readonly group: string; readonly isUsed: boolean }
  /** The answer to a `search` effect. */
  | { readonly type: "searched"; readonly group: string }
  /** Answers an `enforceLeases` effect that has `on`. With `hasStrays`, a stop has failed. */
  | { readonly type: "leasesEnforced"; readonly hasStrays?: boolean }
  /** All local remnants, after each change and each `config` effect. `config` is its hash. */
  | { readonly type: "remnants"; readonly config: string; readonly groups: readonly Remnants[] }
  /** The agent has crashed `deaths` times in a row, each time soon after the group was running. */
  | { readonly type: "crashLoop"; readonly group: string; readonly deaths: number }
  | MigrationEvent
  /**
   * The agent received SIGTERM. The core announces the shutdown, stops and releases all groups, and
   * then emits `shutdownDone`.
   */
  | { readonly type: "shutdown" };

/** A failure of a group that a previous agent process recorded. */
export interface PastFailure {
  readonly group: string;
  readonly reason: string;
  readonly failures: number;
  /**
   * The `cleanups` counter of the group's record at that time. A later cleanup clears the failure.
   */
  readonly cleanups: number;
}

/** An action that the core requests from the agent. Effects are carried out in sequence. */
export type ClusterEffect =
  /** Append to the voter's log and fsync before anything that follows. */
  | { readonly type: "persist"; readonly record: VoterLogRecord }
  /** Store the observed progress of the voters. Later effects do not wait for the write. */
  | { readonly type: "remember"; readonly seen: Readonly<Record<string, SeenVotes>> }
  /**
   * Store the configuration history for the next agent process. Later effects do not wait for the
   * write.
   */
  | { readonly type: "rememberFiles"; readonly memory: FileMemory }
  /**
   * Record durably that the voter must refuse takes for `length` milliseconds after a restart, and
   * answer with `holdKept`.
   */
  | { readonly type: "keepHold"; readonly length: number }
  /**
   * Stop the resources that a previous agent process left running, instead of adopting them. Answer
   * with `swept`.
   */
  | { readonly type: "sweep"; readonly group: string; readonly reason: string }
  /** Stop resources of the group that run although this node has not started them. Answered by `searched`. */
  | { readonly type: "search"; readonly group: string }
  /** Find out whether a process outside the group uses its mounts. Answered by `usersFound`. */
  | { readonly type: "findUsers"; readonly group: string }
  /** While this is on, no resource of the group is started or restarted. */
  | { readonly type: "deferStarts"; readonly group: string; readonly on: boolean }
  /** The local voter state is outdated. Move it aside and exit. */
  | { readonly type: "forget"; readonly reason: string }
  /** Send a frame over every link, to one node or to all (`*`). */
  | { readonly type: "send"; readonly to: string | "*"; readonly frame: Frame }
  /**
   * Write the pending generation to the superblock, and answer with `minted`. If it is for a take,
   * the replica stops accepting a Primary of an epoch before `epoch`.
   */
  | ({ readonly type: "mint" } & PendingGeneration)
  /**
   * Stop using the local replica, because its disk is a copy of the one on `node`. `node` is empty
   * if the original cannot be determined.
   */
  | { readonly type: "disown"; readonly volume: string; readonly node: string }
  /** The own replica has no writes of its own and may be overwritten, see `groups/record/replica_orders.ts`. */
  | { readonly type: "giveWay"; readonly volume: string }
  /** The node of the other replica is silent or down, see `groups/record/replica_orders.ts`. */
  | {
    readonly type: "peerDown";
    readonly volume: string;
    readonly patience: number;
    readonly isEarly: boolean;
  }
  /**
   * Pass the group's known-chosen record to its volumes, which need the in-sync set, the epoch and
   * the generation.
   */
  | { readonly type: "record"; readonly group: string; readonly record: GroupRecord }
  /** Flush the cached data of a group that is still serving, until it is told to stop. */
  | { readonly type: "flush"; readonly group: string; readonly epoch: number }
  /** The owner is still serving, but will release the group to this node. Prepare its start. */
  | { readonly type: "prepareHandover"; readonly group: string }
  /** Tests the prerequisites of a group on this node; answered by `targetTested`. */
  | { readonly type: "testTarget"; readonly id: string; readonly group: string }
  /** A take has been proposed. Begin the preparations for a start that have no visible effect. */
  | { readonly type: "warmUp"; readonly group: string }
  /**
   * The take is known to be chosen. Start the resources in sequence, adopting any that were left
   * running and not swept. If `part` is set, start only those volumes.
   */
  | {
    readonly type: "start";
    readonly group: string;
    readonly record: GroupRecord;
    readonly part?: readonly string[];
  }
  /**
   * Stop the failed resources and all later ones, and start them again `after` these milliseconds.
   * Answer `started` only when the group has then kept running for `probation` milliseconds.
   */
  | {
    readonly type: "retry";
    readonly group: string;
    readonly after: number;
    readonly probation: number;
  }
  /**
   * Stop the resources in reverse order, draining and flushing the volumes. A `forced` stop skips
   * the graceful steps, for example because a newer epoch has deposed this node.
   */
  | {
    readonly type: "stop";
    readonly group: string;
    readonly epoch: number;
    readonly forced: boolean;
  }
  /**
   * The group's lease lasts until `until`, which is 0 without a lease and Infinity for a sole
   * owner.
   */
  | {
    readonly type: "lease";
    readonly group: string;
    readonly epoch: number;
    readonly until: number;
    /** The time until which the lease remains valid even if this node's agent restarts. */
    readonly kept: number;
    /**
     * The same as `until`, or `WITHDRAWN` if another node may be serving, which overrides the
     * `sole` mark.
     */
    readonly forVolumes: number;
  }
  /**
   * The lease was lost. Remove the addresses immediately, but do not stop the processes. Volume I/O
   * freezes automatically.
   */
  | { readonly type: "suspend"; readonly group: string }
  /** Resume the group, because the lease has returned and no other node has taken over. */
  | { readonly type: "resume"; readonly group: string }
  /**
   * Power off or power-cycle a node, and answer with a `fenced` event that has the same `attempt`.
   */
  | { readonly type: "fence"; readonly node: string; readonly attempt: number }
  | { readonly type: "commandDone"; readonly id: number; readonly error?: string }
  /**
   * Maintenance mode begins or ends. While it is on, the state of a resource causes no start or
   * stop.
   */
  | { readonly type: "maintenance"; readonly on: boolean }
  /**
   * While this is on, no resource outlives its lease, even in maintenance mode. With `isFinal`, the
   * agent is about to exit, and also stops all stray copies.
   */
  | { readonly type: "enforceLeases"; readonly on: boolean; readonly isFinal?: boolean }
  /** Switch to this configuration. None of its changes requires a restart. */
  | { readonly type: "config"; readonly config: Config }
  /** Open the new replicas of a configuration that is about to be applied. Null closes them again. */
  | { readonly type: "openAhead"; readonly config: Config | null }
  /**
   * Stop the resources that cannot continue in the group's next definition. Null undoes this. With
   * `resumes`, the lost volumes have stopped, so the remaining resources may start again.
   */
  | {
    readonly type: "trim";
    readonly group: string;
    readonly next: GroupConfig | null;
    readonly resumes?: boolean;
  }
  | MigrationEffect
  | { readonly type: "shutdownDone" }
  | SharingEffect
  /** Write a decision or an observation to the agent's log and to the event log. */
  | { readonly type: "note"; readonly note: LogEvent };

/**
 * A special end time of a lease: there is no lease, and the `sole` mark must not be used instead.
 */
export const WITHDRAWN = -1;

/** The effects that take work out of an outage. */
export type MovePreparation = Extract<
  ClusterEffect,
  { type: "warmUp" | "prepareHandover" | "flush" }
>;
