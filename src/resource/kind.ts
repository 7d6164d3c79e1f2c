/**
 * The interface that every kind of resource implements, and the context that a resource receives.
 */
import type { Config, ResourceConfig } from "../config/types.ts";
import type { Reach } from "./reach.ts";
import type { AddressRecord } from "./service_address.ts";
import type { Caveat } from "./caveat.ts";

/** What the agent gives for each volume. */
export interface VolumeControl {
  /**
   * Makes the local replica Primary in the epoch of the group's record and serves its export.
   * Rejects with the reason. When the signal is aborted it may stay on its way: a demotion follows.
   */
  promote(signal: AbortSignal): Promise<void>;
  /**
   * Ends the export and makes the local replica Secondary. `forced`: openers get errors, nothing is
   * waited for. `clean`: drained, and flushed on every member.
   */
  demote(forced: boolean, signal: AbortSignal): Promise<StopResult>;
  /**
   * Only for a shared volume: opens the export and the device although the group does not run on this
   * node. Writes fail until `promote`, which keeps the connections. `demote` closes them.
   */
  openReadOnly?(signal: AbortSignal): Promise<void>;
  /** The clients that an earlier run has left continue after the next `promote`. */
  inherit?(): void;
  /** Describes the port of the export if another program has it, or resolves to null. */
  takenPort?(): Promise<string | null>;
  /** How the volume is now. */
  health(): Health;
  /** Null: the kernel is not to have it as a device. */
  device?(): VolumeDevice | null;
  /** Milliseconds for which a write may wait until a silent replica is given up. */
  readonly replicaWait?: number;
}

/** A volume as a device of the kernel. */
export interface VolumeDevice {
  /** `/dev/nbdN` while it is this volume's; else null. */
  readonly path: string | null;
  /** The device that an earlier run has left is to get a new connection, and not to be replaced. */
  inherit?(): void;
  /** Connects it again, after it was failed or somebody has disconnected it. */
  attach(): Promise<void>;
  /** Whoever uses it, or waits for it, gets errors from now on. Never rejects. */
  fail(): Promise<void>;
}

/** The live migrations of a group, as its virtual machine sees them. */
export interface MigrationControl {
  /** Whether the guest is being sent to another node, or has been since its last start. */
  readonly isLeaving: boolean;
  /** Called by each start. Returns true, once, if a paused copy on this node is to be resumed. */
  claimArrival(): boolean;
  /** Resolves when the guest is not being sent any more. */
  cancel(): Promise<void>;
}

/** What a monitor found. `failed` and `stopped` come with a reason for the log. */
export interface Health {
  readonly state: "running" | "stopped" | "failed";
  /** With `failed`: by the exit code of its status it has died and left a pid or lock file. */
  readonly dead?: boolean;
  /** With `failed`: no restart on this node can help. */
  readonly hard?: boolean;
  readonly reason?: string;
  /** With `running`: a restart is not justified, but the resource is not known to serve. */
  readonly caveat?: Caveat;
}

/** Exit codes of an LSB status: dead, and its pid file or its lock file is left. */
export const DEAD: readonly number[] = [1, 2];

/** What a stop came to. */
export interface StopResult {
  /** Nothing of it is left, and nothing can be lost by the way it ended. */
  readonly clean: boolean;
}

/**
 * One resource. An operation rejects with an Error that says why it did not do what it should; when
 * its signal is aborted it ends soon, taking along whatever it started. Operations are idempotent.
 */
export interface ResourceKind {
  /** Whether its operations wait for systemd, whose stalls then extend their timeouts. */
  readonly usesSystemd?: boolean;
  /**
   * Whether it runs though nobody started it here: its agent was killed, or the boot started it. Unlike a
   * monitor it may find `stopped` where nothing is installed. Absent: it ends with its agent.
   */
  leftover?(signal: AbortSignal): Promise<Health>;
  /** What a start and a stop run, so that one that outlived its agent can be found. */
  commands?(): readonly (readonly string[])[];
  /** An earlier run has left it running, and it is this run's from now on: a start or a stop follows. */
  inherit?(): void;
  /** The agent restarts in place: it has to last until the next run is there. */
  leave?(): void;
  /** A start after a takeover is likely soon: asks what it will have to know. Changes nothing. */
  warmUp?(): void;
  /** Resolves once the resource serves. Rejects with {@linkcode Lacking} for what may come by itself. */
  start(signal: AbortSignal): Promise<void>;
  /** Rejects as long as a start would lack something. Asked while the group is stopped; changes nothing. */
  ready?(signal: AbortSignal): Promise<void>;
  /** Resolves once it is stopped. `forced`: do not ask, end it. */
  stop(signal: AbortSignal, forced: boolean): Promise<StopResult>;
  /** Looks how it is. */
  monitor(signal: AbortSignal): Promise<Health>;
  /** Its group is about to be stopped by force: what stands on it must not wait for it any more. */
  fail?(): void;
  /** The lease is lost: whatever others could reach has to be gone when this returns. */
  suspend?(): void;
  /** The lease is back. */
  resume?(): void;
}

/** Takes a line for log and journal: what a resource does. */
export type ResourceLog = (
  level: "debug" | "info" | "warning" | "error",
  text: string,
  id?: string,
) => void;

/** What a resource is given by the agent. */
export interface ResourceContext {
  /** Name of this node. */
  readonly node: string;
  /** Name of the group. */
  readonly group: string;
  readonly log: ResourceLog;
  /** Takes a line that a program of the resource wrote: only for the log, as there is no end of them. */
  readonly output: (text: string, id?: string) => void;
  /** The volumes of this node. */
  readonly volumes: (name: string) => VolumeControl;
  /**
   * An address is about to leave this node in order: resolves when the agent's own clients have been told. What
   * it resolves to is to be called when the address is gone.
   */
  readonly vacate?: (address: string) => Promise<() => void>;
  /** Whether another node reports that the whole group runs on it. */
  readonly runsElsewhere?: () => boolean;
  /** Seconds that an address outlives its agent, 2 or more. Default 3. */
  readonly addressLifetime?: number;
  /** Mount points of the group: what is under them comes with it. */
  readonly mounts?: readonly string[];
  /** The disks of this node's replicas, to which only the agent may write. */
  readonly backingDisks?: readonly string[];
  /** The volumes and the directories with which the agent was started. */
  readonly storage?: Pick<Config, "volumes" | "paths">;
  /** The resources that the group starts before this one. */
  readonly before?: readonly ResourceConfig[];
  /** What tells the cluster's addresses from the machine's own. */
  readonly addresses?: AddressRecord;
  /** Whether the group's lease holds at this moment; asked before an address is renewed. */
  readonly leaseHolds?: () => boolean;
  /** Whether the group has `requires_fence`, so that its devices may be shared with other nodes. */
  readonly requiresFence?: () => boolean;
  /** What tells this agent from all others of the machine: its state directory. */
  readonly instance?: string;
  /** Where the agent's sockets and the exports are. */
  readonly runtimeDir?: string;
  /** Of the group's last start in this run; 0: there was none. */
  readonly epoch?: () => number;
  /** To be told of all that a start leaves running. */
  readonly guard?: Reach | undefined;
  readonly migration?: MigrationControl;
  /** The resource ended by itself, or cannot be kept up. */
  readonly died?: (reason: string) => void;
}

/** How much of what a start or a stop says is kept in the journal, in lines. */
const KEPT_LINES = 50;

/**
 * Takes what a start or a stop says, as why it fails may stand there. A daemon that it leaves running may go on
 * writing to the same place for ever.
 */
export function operationOutput({ log, output }: ResourceContext, id: string) {
  let lines = 0;
  return (line: string) => {
    if (++lines <= KEPT_LINES) log("info", `${id}: ${line}`);
    else output(`${id}: ${line}`, id);
  };
}

/** The environment that children find: who runs them, and for what. */
export function childEnvironment(context: ResourceContext, id: string): Record<string, string> {
  return {
    BASCULE_NODE: context.node,
    BASCULE_GROUP: context.group,
    BASCULE_RESOURCE: id,
    ...(context.epoch !== undefined && { BASCULE_EPOCH: String(context.epoch()) }),
    ...(context.instance !== undefined && { BASCULE_INSTANCE: context.instance }),
    ...(context.runtimeDir !== undefined && { BASCULE_RUNTIME_DIR: context.runtimeDir }),
  };
}
