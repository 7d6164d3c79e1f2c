/** This node's state for one group. */
import type { Failure } from "../../protocol/failure.ts";
import type { Constraints } from "../../config/constraints/constraints.ts";
import type { GroupConfig, VolumeConfig } from "../../config/types.ts";
import type { GroupRecord, NodeIncarnation, RegisterName } from "../../protocol/messages.ts";
import type { DeepReadonly } from "./deep_readonly.ts";
import { FailureState } from "./failure_state.ts";
import { LeaseState } from "./lease_state.ts";
import type {
  GroupPhase,
  HasLifecycle,
  Lifecycle,
  MemberRequest,
  Service,
  Tenure,
} from "./lifecycle.ts";
import { MigrationState } from "./migration_state.ts";
import { PlacementState } from "./placement_state.ts";
import type { Offer } from "../../protocol/group_hints.ts";

/** A search for stray copies of a group, see `groups/failures/search.ts`. */
export interface Search {
  readonly since: number;
  /** A node that knows these versions of the two records has begun its own search. */
  readonly clusterVersion: number;
  readonly groupVersion: number;
  /** This node has searched its own machine. */
  isDone: boolean;
}

/** The owner's preparation for a switchover, see `groups/stopping/handover.ts`. */
export interface Handover {
  readonly to: string;
  readonly epoch: number;
  readonly offer: Offer;
  step: "offered" | "flushing" | "done";
  /** The time limit of the step. */
  until: number;
}

const NO_REQUESTS: readonly MemberRequest[] = [];

/** This node's state for one group. Each field is written by one module. */
export class Group implements HasLifecycle {
  /** The groups that are reviewed for an event of this group, including itself. */
  related: readonly string[];
  /** The group's own volumes, and the shared volumes that it attaches. */
  usedVolumes: readonly VolumeConfig[];

  lifecycle: Lifecycle = { phase: "idle" };
  /** The epoch of the current tenure or, while the group is idle, of the last one. */
  epoch: number;
  epochBeganAt = 0;

  readonly lease = new LeaseState();
  readonly failures = new FailureState();
  readonly placement = new PlacementState();
  readonly migration = new MigrationState();

  /**
   * The epoch in which the previous agent process started resources that may still be adopted, or
   * "sweeping" while they are being stopped. See `groups/failures/adoption.ts`.
   */
  leftoverEpoch: number | "sweeping" | null = null;
  /** The search for stray copies that must end before a resource starts. */
  search: Search | null = null;
  /** By shared volume: since when `groups/primary_probe.ts` has waited for the Primary's answer. */
  readonly primaryProbes = new Map<string, number | "answered">();
  /** By peer: since when it has been healthy. */
  readonly healthySince = new Map<string, number>();
  /** By peer: since when it has had a higher score than this node. */
  readonly betterSince = new Map<string, number>();
  /** By `VOLUME/REPLICA_ID`: when a heartbeat last listed that replica. */
  readonly memberSeen = new Map<string, number>();
  /** The record of the last `record` effect. */
  followedRecord: GroupRecord | null = null;
  /** The last known owner, which a released record no longer names. */
  lastOwner: string | null = null;
  /** The message to log when the group has started. */
  announcement: string | null = null;
  /** When `groups/record/replica_orders.ts` last sent a command to a local replica. */
  orderedAt = -Infinity;
  /** When the agent was last asked to prepare for a start. */
  warmedUpAt = -Infinity;
  lastHandover: Handover | null = null;
  /** This node's preparation for a switchover that the owner has offered in `epoch`. */
  preparation: { readonly epoch: number; isDone: boolean } | null = null;
  /** The last epoch in which the group ran with a lease, or 0. */
  servedIn = 0;
  /** Identifies the split brain that was logged last, so that each is logged once. */
  loggedSplitBrain = "";

  constructor(
    public config: GroupConfig,
    public volumes: readonly VolumeConfig[],
    readonly register: RegisterName,
    public constraints: Constraints,
    epoch = 0,
  ) {
    this.epoch = epoch;
    this.related = [config.name];
    this.usedVolumes = volumes;
  }

  get phase(): GroupPhase {
    return this.lifecycle.phase;
  }

  get tenure(): Tenure | null {
    return this.lifecycle.phase === "idle" ? null : this.lifecycle.tenure;
  }

  get service(): Service | null {
    return this.lifecycle.phase === "idle" ? null : this.lifecycle.service;
  }

  get servesAsSoleReplica(): boolean {
    return this.service?.kind === "sole";
  }

  get isStoppedWithVolumes(): boolean {
    return this.service?.kind === "stopped";
  }

  /** The volumes that this node serves, if it runs no other resource of the group. */
  get volumeSubset(): readonly string[] | null {
    const { service } = this;
    return service !== null && "volumes" in service ? service.volumes : null;
  }

  get pendingStopReason(): string | null {
    return "pendingStopReason" in this.lifecycle ? this.lifecycle.pendingStopReason : null;
  }

  /** The switchover that this node has begun to prepare in its current tenure. */
  get handover(): Handover | null {
    const { lastHandover } = this;
    return lastHandover?.epoch === this.epoch && this.phase !== "idle" ? lastHandover : null;
  }

  /** The reason for a stop that has begun, while its resources still wait for the handover. */
  get heldStopReason(): string | null {
    return this.lifecycle.phase === "stopping" ? this.lifecycle.heldReason ?? null : null;
  }

  get isStoppingByForce(): boolean {
    return this.lifecycle.phase === "stopping" && this.lifecycle.stop === "forced";
  }

  get isReleasePrepared(): boolean {
    return this.lifecycle.phase === "stopping" && this.lifecycle.stop === "releasePrepared";
  }

  get deferredFailure(): Failure | null {
    return this.tenure?.deferredFailure ?? null;
  }

  get memberRequests(): readonly MemberRequest[] {
    return this.tenure?.memberRequests ?? NO_REQUESTS;
  }
}

/** A group as queries see it. */
export type ReadonlyGroup = DeepReadonly<Group>;

/** Returns the volumes that are resources of the group. */
export function volumesOf(
  group: GroupConfig,
  volumes: readonly VolumeConfig[],
): readonly VolumeConfig[] {
  const names = new Set<string>();
  for (const resource of group.resources) {
    if (resource.kind === "volume") names.add(resource.volume);
  }
  return volumes.filter((volume) => names.has(volume.name));
}

/** Whether a previous agent process left the group running, and it may still be adopted. */
export function isAdoptable({ leftoverEpoch }: ReadonlyGroup): boolean {
  return typeof leftoverEpoch === "number";
}

/** Whether this node has taken the group and has not finished starting it. */
export function isStarting({ phase }: ReadonlyGroup): boolean {
  return phase === "taken" || phase === "starting";
}

/** Whether this node holds the whole group despite its ban, because no other node can run it. */
export function isRetrying(group: ReadonlyGroup): boolean {
  const { ban } = group.failures;
  return isStarting(group) && group.volumeSubset === null && ban !== null && ban.retryAt < Infinity;
}

/** Whether this node is about to stop, is stopping or is releasing the group. */
export function isLeaving({ phase, pendingStopReason }: ReadonlyGroup): boolean {
  return pendingStopReason !== null || phase === "stopping" || phase === "releasing";
}

/** Whether the group is in a phase in which this node requests its lease. */
export function isServing(group: ReadonlyGroup): boolean {
  return group.phase === "taken" || group.phase === "starting" || group.phase === "running" ||
    group.phase === "stopping" && !group.isStoppingByForce;
}

/** Builds a substitute record for the `start` effect of a sole owner that has no quorum. */
export function markedRecord(
  self: NodeIncarnation,
  epoch: number,
  replicas: Readonly<Record<string, { readonly replicaId: string; readonly generation: string }>>,
): GroupRecord {
  const volumes: Record<string, { generation: string; upToDate: string[] }> = {};
  for (const [volume, { replicaId, generation }] of Object.entries(replicas)) {
    volumes[volume] = { generation, upToDate: [replicaId] };
  }
  return { version: 0, epoch, owner: self, volumes };
}

/** Whether a group has one candidate and no volumes, as an instance does. No other node takes it. */
export function isPinned({ config, volumes }: ReadonlyGroup): boolean {
  return config.candidates.length === 1 && volumes.length === 0;
}
