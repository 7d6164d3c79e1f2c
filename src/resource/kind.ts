/**
 * The interface that every kind of resource implements, and the context that a resource receives.
 */
import type { Config, ResourceConfig } from "../config/types.ts";
import type { ProcessIdentity } from "../os/process/process.ts";
import type { ResourceGuard } from "./resource_guard.ts";
import type { AddressRecord } from "./service_address.ts";
import type { Caveat } from "./caveat.ts";
import type { Rule } from "../explanations/rules.ts";
import { maskSecrets } from "./output_secrets.ts";

/** The operations that the agent offers to resources for one volume. */
export interface VolumeControl {
  /**
   * Makes the local replica Primary in the epoch of the group's record, and serves its export.
   * Rejects on failure. The promotion may continue after the signal is aborted, because a demotion
   * follows.
   */
  promote(signal: AbortSignal): Promise<void>;
  /**
   * Closes the export and makes the local replica Secondary. With `forced`, it does not wait, and
   * clients get errors. The result is `clean` if requests were drained and every in-sync replica
   * was flushed.
   */
  demote(forced: boolean, signal: AbortSignal): Promise<StopResult>;
  /** Flushes all in-sync replicas while clients are served. It does not report a failure. */
  flush?(): Promise<void>;
  /** Prepares the replication link for `promote`, without disturbing the current Primary. */
  prepareLink?(): void;
  /**
   * Only for a shared volume: opens the export and the device although the group does not run on this
   * node. Writes fail until `promote`, which keeps the connections. `demote` closes them.
   */
  openReadOnly?(signal: AbortSignal): Promise<void>;
  /**
   * Only for a shared volume: asks the Primary for the nodes whose writes may still reach it. The
   * promise stays pending while there is no answer, and forever after another call.
   */
  writers?(): Promise<readonly string[]>;
  /** Only for a shared volume: ends the group's lease and stops it by force, so that it is evicted. */
  abandon?(): void;
  /** Lets the clients that the previous agent process left continue after the next `promote`. */
  inherit?(): void;
  /** Describes the port of the export if another program has it, or resolves to null. */
  takenPort?(): Promise<string | null>;
  /** Returns the current health of the volume. */
  health(): Health;
  /** Returns the volume's kernel device, or null if none is configured. */
  device?(): VolumeDevice | null;
  /** Milliseconds for which a write may wait before an unresponsive replica is dropped. */
  readonly replicaWait?: number;
}

/** The kernel block device of a volume. */
export interface VolumeDevice {
  /** `/dev/nbdN` while the device belongs to this volume, and otherwise null. */
  readonly path: string | null;
  /**
   * Makes the next `attach` reconnect the device that the previous agent process left, instead of
   * replacing it.
   */
  inherit?(): void;
  /** Connects the device again after `fail`, or after another program has disconnected it. */
  attach(): Promise<void>;
  /** Makes all pending and future requests to the device fail. Never rejects. */
  fail(): Promise<void>;
}

/** The live migrations of a group, as its virtual machine sees them. */
export interface MigrationControl {
  /** Whether the guest is being sent to another node, or has been since its last start. */
  readonly isLeaving: boolean;
  /** Whether a paused copy on this node is expected, and so is no stray copy. */
  readonly isReceiving?: boolean;
  /** Called by each start. Returns true, once, if a paused copy on this node is to be resumed. */
  claimArrival(): boolean;
  /** Resolves when the guest is not being sent any more. */
  cancel(): Promise<void>;
}

/** The parts of `mount/mount_point.ts` that the search for stray copies uses. */
export interface Underlay {
  lastingWriters(signal: AbortSignal): Promise<string | null>;
  endWriters(signal: AbortSignal): Promise<void>;
  endCoveredWriters(running: readonly ResourceConfig[] | null): Promise<string | null>;
  stopSeenWriters(): Promise<string | null>;
  readonly hiddenFiles:
    | {
      readonly report: string | null;
      readonly mail: readonly [string, string] | null;
      begin(): void;
      acknowledge(): void;
    }
    | undefined;
}

/** The result of a health check. `failed` and `stopped` come with a reason for the log. */
export interface Health {
  readonly state: "running" | "stopped" | "failed";
  /**
   * With `failed`: the status exit code reports that the service has died and left a pid or lock
   * file.
   */
  readonly dead?: boolean;
  /** With `failed`: no restart on this node can help. */
  readonly hard?: boolean;
  readonly reason?: string;
  /** With `running`: a restart is not justified, but the resource is not known to serve. */
  readonly caveat?: Caveat;
}

/** The LSB status codes for a dead service whose pid file or lock file still exists. */
export const DEAD: readonly number[] = [1, 2];

/** The result of a stop. */
export interface StopResult {
  /** Whether the resource stopped completely and without any risk of data loss. */
  readonly clean: boolean;
}

/**
 * The operations of one resource. They are idempotent, and reject with an Error that explains a
 * failure. When its signal is aborted, an operation ends promptly and kills the commands that it
 * started.
 */
export interface ResourceKind {
  /** Whether each start runs jobs, such as the migration of a database, that may be unsafe to repeat. */
  readonly runsJobs?: boolean;
  /** Whether its operations start no process, so that the status port may show all its failures. */
  readonly quotesNoProgram?: boolean;
  /** If it runs a `health` command itself: whether that has passed since its start. */
  readonly hasPassedHealth?: boolean;
  /** Whether its operations wait for systemd, whose stalls then extend their timeouts. */
  readonly usesSystemd?: boolean;
  /** Whether the agent reports its failures as events, so that a periodic check only runs `health`. */
  readonly isWatched?: boolean;
  /**
   * Checks whether the resource is running although this agent process did not start it, for
   * example after an agent crash or a boot. Unlike `monitor`, it may report `stopped` if the
   * software is not installed. Kinds that end with their agent omit it.
   */
  leftover?(signal: AbortSignal): Promise<Health>;
  /**
   * Like `leftover`, but only for a copy that is running now. It is called before starts and
   * periodically on passive nodes, so it must be quick, and must not start or release anything.
   */
  stray?(signal: AbortSignal): Promise<Health>;
  /** Describes a copy that a passive node must report, but that a start can take over, or null. */
  duplicate?(): string | null;
  /** The directory underneath a mount. */
  readonly mountPoint?: Underlay | undefined;
  /**
   * The command lines of the start and the stop, used to find such a command that has outlived its
   * agent.
   */
  commands?(): readonly (readonly string[])[];
  /**
   * Adopts the resource that the previous agent process left running. A start or a stop follows.
   * If that process was starting or stopping the resource, `isInterrupted` is set, and a stop follows.
   */
  inherit?(isInterrupted?: boolean): void;
  /**
   * Called before a restart in place. The resource must stay up until the next agent process adopts
   * it.
   */
  leave?(): void;
  /**
   * Gathers information for a start that is likely to follow soon, as in a failover. Changes
   * nothing.
   */
  warmUp?(): void;
  /** Like `warmUp`, but called earlier, while another node still runs the group. Never rejects. */
  prepareHandover?(): Promise<void>;
  /** Follows a change of `ResourceContext.addressLifetime`. Never throws. */
  useAddressLifetime?(seconds: number | undefined): void;
  /**
   * Resolves once the resource is serving. Rejects with {@linkcode MissingPrerequisite} if a prerequisite is
   * missing that may appear later.
   */
  start(signal: AbortSignal): Promise<void>;
  /**
   * Rejects while a prerequisite of the start is missing. It is called while the group is stopped,
   * and changes nothing.
   */
  ready?(signal: AbortSignal): Promise<void>;
  /**
   * Writes cached data to the disk before a switchover, while the whole group still serves. Its
   * result is ignored, and `stop` may be called before it has finished.
   */
  flush?(signal: AbortSignal): Promise<void>;
  /**
   * Resolves once the resource has stopped. With `forced`, it is killed instead of being shut down
   * gracefully.
   */
  stop(signal: AbortSignal, forced: boolean): Promise<StopResult>;
  /** Why the kernel may still write to its shared disk although it has stopped, or null. */
  whyStillWriting?(): Promise<string | null>;
  /** Receives its settings after a push that does not restart it. Never throws. */
  follow?(config: ResourceConfig): void;
  /** Runs one health check of the resource. */
  monitor(signal: AbortSignal): Promise<Health>;
  /** Passes on, as its output, what a running service has written to a log of another program. */
  collectOutput?(): Promise<void>;
  /** The problems that a running resource has found outside its health checks. */
  caveat?(): Caveat;
  /** Changes when something other than the agent has restarted the service, if that can be known. */
  invocation?(): string;
  /** Whether its `doubt` concerns only a part, so that the `health` test applies to the rest. */
  runsInPart?(): boolean;
  /** The processes that systemd or a container engine has started for it. Descendants may be omitted. */
  processes?(): ProcessIdentity[];
  /** Whether systemd gives the start in progress more time than `start_timeout`. */
  isStartExtended?(signal: AbortSignal): Promise<boolean>;
  /**
   * Called before a forced stop of the group. Fails pending requests, so that dependent resources
   * do not block on this one.
   */
  fail?(): void;
  /**
   * Called when the lease is lost. Other machines must be unable to reach the resource by the time
   * this returns.
   */
  suspend?(): void;
  /** Undoes `suspend` when the lease has been regained. */
  resume?(): void;
}

/** A resource's configuration and its implementation. */
export interface Member {
  readonly config: ResourceConfig;
  readonly kind: ResourceKind;
}

/** Writes a message about a resource to the process log and the event log. */
export type ResourceLog = (
  level: "debug" | "info" | "warning" | "error",
  text: string,
  id?: string,
) => void;

/** The context that the agent provides to a resource. */
export interface ResourceContext {
  /** Name of this node. */
  readonly node: string;
  /** Name of the group. */
  readonly group: string;
  readonly log: ResourceLog;
  /** Logs a warning that has a rule of its own. */
  readonly note?: (rule: Rule, text: string) => void;
  /**
   * Receives a line of output from one of the resource's programs. It is kept out of the event log,
   * because the amount is unbounded.
   */
  readonly output: (text: string, id?: string) => void;
  /** Receives every line of output, so that the last ones can explain a failure. */
  readonly printed?: (id: string, line: string) => void;
  /** The volumes of this node. */
  readonly volumes: (name: string) => VolumeControl;
  /**
   * Disconnects the agent's export clients that use an address, before a clean removal of that
   * address. Resolves to a function that must be called after the removal.
   */
  readonly vacate?: (address: string) => Promise<() => void>;
  readonly inMaintenance?: () => boolean;
  /** A resource of the group as it is configured now, with the changes that restarted nothing. */
  readonly configured?: (id: string) => ResourceConfig | undefined;
  /** Whether another node reports that the whole group runs on it. */
  readonly runsElsewhere?: () => boolean;
  /** Whether a failure of the group on this node would make another node serve its clients. */
  readonly canFailOver?: () => boolean;
  /** A move waits for this preflight, so the result of an earlier one must not be reused. */
  readonly isBeforeMove?: boolean;
  /**
   * Seconds for which a virtual IP address survives its agent. The minimum is 2, and the default is
   * 3.
   */
  readonly addressLifetime?: number;
  /** The group's mount points. Files below them become available only when the group starts. */
  readonly mounts?: readonly string[];
  /** The disks of this node's replicas, to which only the agent may write. */
  readonly backingDisks?: readonly string[];
  /** The volumes and the directories with which the agent was started. */
  readonly storage?: Pick<Config, "volumes" | "paths">;
  /** The resources that the group starts before this one. */
  readonly before?: readonly ResourceConfig[];
  /** The resources of other groups that always run on this node before the group starts. */
  readonly providers?: () => readonly ResourceConfig[];
  /** The record that distinguishes the cluster's addresses from the machine's own. */
  readonly addresses?: AddressRecord;
  /** Whether the group's lease is currently valid. It is checked before an address is renewed. */
  readonly leaseHolds?: () => boolean;
  /** When the lease expires, in milliseconds of CLOCK_BOOTTIME. */
  readonly leaseEnd?: () => number;
  /** Whether the group has `requires_fence`, so that its devices may be shared with other nodes. */
  readonly requiresFence?: () => boolean;
  /**
   * Distinguishes this agent from others on the same machine. It is derived from the state
   * directory.
   */
  readonly instance?: string;
  /** The directory that contains the agent's sockets and exports. */
  readonly runtimeDir?: string;
  /** The epoch in which this agent process last started the group, or 0 if it never has. */
  readonly epoch?: () => number;
  /**
   * The least milliseconds that a start gets, because an earlier one was still working at its end. No
   * timeout that the resource applies or passes on may be shorter. See `health/start_time.ts`.
   */
  readonly leastStartTime?: () => number;
  /** The group's guard, with which everything that a start leaves running must be registered. */
  readonly guard?: ResourceGuard | undefined;
  readonly migration?: MigrationControl;
  /** Reports that the resource has exited unexpectedly or cannot be kept running. */
  readonly died?: (reason: string) => void;
  /** Reports whether the locks of a mounted file system wait, which suspends checks and restarts. */
  readonly locksBlocked?: (isBlocked: boolean) => void;
  /** Resets the node because of a leftover resource, except in maintenance mode. */
  readonly selfFence?: (id: string) => void;
  /** Reports that the rest of a start is a fixed wait, which is not the fault of the service. */
  readonly settling?: () => void;
}

/** Completes the reason why a group with `requires_fence` is not released. */
export function needsFence(why: string, node: string): string {
  return `${why}, so another node can take over only after it has fenced ${node}`;
}

/** The number of output lines of a start or stop that are written to the event log. */
const KEPT_LINES = 50;

/**
 * Returns the handler for the output of a start or stop. The first lines go to the event log,
 * because they may explain a failure. Later lines do not, because a daemon may inherit the output
 * and write indefinitely.
 */
export function operationOutput({ log, output, printed, configured }: ResourceContext, id: string) {
  let lines = 0;
  return (line: string) => {
    const masked = maskSecrets(line, configured?.(id));
    printed?.(id, masked);
    if (++lines <= KEPT_LINES) log("info", `${id}: ${masked}`);
    else output(`${id}: ${line}`, id);
  };
}

/** The environment variables that tell a child process its node, group and resource. */
export function childEnvironment(
  context: Pick<ResourceContext, "node" | "group" | "epoch" | "instance" | "runtimeDir">,
  id: string,
): Record<string, string> {
  return {
    BASCULE_NODE: context.node,
    BASCULE_GROUP: context.group,
    BASCULE_RESOURCE: id,
    ...(context.epoch !== undefined && { BASCULE_EPOCH: String(context.epoch()) }),
    ...(context.instance !== undefined && { BASCULE_INSTANCE: context.instance }),
    ...(context.runtimeDir !== undefined && { BASCULE_RUNTIME_DIR: context.runtimeDir }),
  };
}

/** Returns the handler for the output of a running service. */
export function serviceOutput(
  context: Pick<ResourceContext, "output" | "printed" | "configured">,
  id: string,
) {
  return (line: string) => {
    context.printed?.(id, maskSecrets(line, context.configured?.(id)));
    context.output(`${id}: ${line}`, id);
  };
}
