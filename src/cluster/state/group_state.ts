/** This node's state for one group. */
import type { Places } from "../../config/constraints/placement.ts";
import type { Constraints } from "../../config/constraints/constraints.ts";
import type { Decision } from "../../protocol/decision.ts";
import type { GroupRecord, NodeIncarnation, RegisterName } from "../../protocol/messages.ts";
import type { Arrival, Departure } from "./migration_state.ts";
import type { GroupConfig, VolumeConfig } from "../../config/types.ts";
import type { Granted } from "./acceptor_state.ts";

/**
 * The life of a group on this node.
 *
 * `idle` → (TAKE known chosen) `taken` → (lease) `starting` → `running` → `stopping` → `releasing` →
 * `idle`. A newer epoch leads from anywhere through a forced `stopping` to `idle`.
 */
export type GroupPhase = "idle" | "taken" | "starting" | "running" | "stopping" | "releasing";

/** A change of the in-sync set that waits for its turn. */
export interface MemberRequest {
  readonly kind: "shrink" | "grow";
  readonly volume: string;
  readonly replicaId: string;
  readonly reason: string;
  /** Settled by a record of a higher version. */
  readonly version: number;
  /** When it was asked. */
  readonly at: number;
}

/** A search for stray copies of a group, see `groups/failures/search.ts`. */
export interface Search {
  readonly since: number;
  /** A node that knows these versions of the two records has begun its own search. */
  readonly clusterVersion: number;
  readonly groupVersion: number;
  /** This node has searched its own machine. */
  isDone: boolean;
}

/** State of one group. */
export interface Group {
  config: GroupConfig;
  volumes: readonly VolumeConfig[];
  ties: Constraints;
  /** The groups that are reviewed for an event of this group, including itself. */
  related: readonly string[];
  /** Its own volumes, and the shared volumes that it attaches. */
  usedVolumes: readonly VolumeConfig[];
  readonly register: RegisterName;
  phase: GroupPhase;
  /** Of the present life, or of the last one. No life ever continues an earlier one's. */
  epoch: number;
  /** Serving an epoch of an earlier run under the `sole` mark, because no quorum answers. */
  servesAsSoleReplica: boolean;
  /**
   * The volumes that the present life is for; null: all. An owner of a part starts nothing else: it
   * synchronizes them to a node that has the rest, see `ownership/resync_first.ts`.
   */
  volumeSubset: readonly string[] | null;
  /** The part is all its volumes, because an operator has stopped it, see `ownership/stopped.ts`. */
  isStoppedWithVolumes: boolean;
  /** Why it stops as soon as the groups after it have; null: it waits for no such turn. */
  pendingStopReason: string | null;
  /** Since when its take waits for earlier groups, and when one of them could last come. */
  turn: { readonly since: number; hopeAt: number } | null;
  /** It has failed here, and a group that it stands after does not run. */
  lacksEarlierGroup: boolean;
  /** The last results of `groups/placement/places.ts`, each with what it was computed from. */
  readonly plans: Partial<Record<"actual" | "supposed", { key: string; places: Places }>>;
  /** The present stop was ordered by a newer epoch. */
  isStoppingByForce: boolean;
  /** Promises for the release were asked for during the present stop. */
  gathered: boolean;
  /** Since when the lease has been lost; null: it is held, or the group is not served here. */
  frozenSince: number | null;
  /** When a frozen owner last asked for a read by itself. */
  readAt: number;
  /** After an own pause: nothing is served before a quorum read. */
  awaitingRead: boolean;
  /** The own epoch that a later epoch or era has ended, even under a `sole` mark; 0: none. */
  supersededIn: number;
  /** The epoch whose owner is confirmed to be off, see `groups/lease/required_fence.ts`; 0: none. */
  fencedIn: number;
  /** By voter: sending time of the newest own frame that it granted in this epoch. */
  readonly votes: Map<string, number>;
  /** By voter: until when its votes last that state their window. */
  readonly keeps: Map<string, number>;
  /** Votes of voters that hold newer voters than are known here: they count once those are. */
  readonly earlyVotes: Map<string, { readonly sent: number; readonly votersVersion: number }>;
  /** As last said in a `lease` effect. */
  leaseUntil: number;
  keptUntil: number;
  withdrawn: boolean;
  /** What an earlier run left: the epoch of its start while it may be adopted, see `groups/failures/adoption.ts`. */
  leftoverEpoch: number | "sweeping" | null;
  /** Asks and votes for no lease until then, so that a half-made take can be completed. */
  yieldUntil: number;
  /** What keeps it off this node now. */
  failed: OwnFailure | null;
  /** Failures here that have not aged out, and since when they have been ageing. */
  failures: number;
  failuresSince: number;
  /** It failed in maintenance: acted upon when that ends. */
  deferredFailure: string | null;
  /** The search that starts of its resources wait for; null: none. */
  search: Search | null;
  /** The live migrations from and to this node, and the number of those that it has offered. */
  departure: Departure | null;
  arrival: Arrival | null;
  departures: number;
  /** By node: since when it has been without trouble, and since when it reaches more than the owner. */
  readonly healthySince: Map<string, number>;
  readonly betterSince: Map<string, number>;
  readonly memberRequests: MemberRequest[];
  /** By voter: its newest grant to any owner. */
  readonly seenGrants: Map<string, Granted>;
  /** The recorded owner's run, once a newer run of its node was heard, and when it was heard last. */
  endedRun: { readonly run: NodeIncarnation; readonly at: number } | null;
  /** By `volume/replica id`: when a live node last showed that replica. */
  readonly memberSeen: Map<string, number>;
  /** When the present life began. */
  epochBeganAt: number;
  /** The record of the last `record` effect. */
  followedRecord: GroupRecord | null;
  decision: Decision;
  /** For `groups/start_announcement.ts`: the owner before a release, and the pending announcement. */
  lastOwner: string | null;
  announcement: string | null;
  /** When an own replica last got an order, see `groups/record/replica_orders.ts`. */
  orderedAt: number;
  /** Cleanups that the known record counts, and its version when the last one was seen there. */
  cleanups: number;
  cleanedIn: number;
  /** When a start was last prepared. */
  warmedUpAt: number;
  /** The candidate that goes before this node, and since when it has been let go first. */
  waiting: { readonly on: string; readonly since: number } | null;
  /** The last epoch in which the group ran with a lease; 0: none. */
  servedIn: number;
  /** Of the last note about a split brain, so that each is said once. */
  loggedSplitBrain: string;
}

/** A group that nothing is known of. */
export function createGroup(
  config: GroupConfig,
  volumes: readonly VolumeConfig[],
  register: RegisterName,
  ties: Constraints,
): Group {
  return {
    config,
    volumes,
    ties,
    related: [config.name],
    usedVolumes: volumes,
    register,
    phase: "idle",
    epoch: 0,
    servesAsSoleReplica: false,
    volumeSubset: null,
    isStoppedWithVolumes: false,
    pendingStopReason: null,
    turn: null,
    lacksEarlierGroup: false,
    plans: {},
    isStoppingByForce: false,
    gathered: false,
    frozenSince: null,
    readAt: 0,
    awaitingRead: false,
    supersededIn: 0,
    fencedIn: 0,
    votes: new Map(),
    keeps: new Map(),
    earlyVotes: new Map(),
    leaseUntil: 0,
    keptUntil: 0,
    withdrawn: false,
    leftoverEpoch: null,
    yieldUntil: 0,
    failed: null,
    failures: 0,
    failuresSince: 0,
    deferredFailure: null,
    search: null,
    departure: null,
    arrival: null,
    departures: 0,
    healthySince: new Map(),
    betterSince: new Map(),
    memberRequests: [],
    seenGrants: new Map(),
    endedRun: null,
    memberSeen: new Map(),
    epochBeganAt: 0,
    followedRecord: null,
    decision: {
      action: "wait",
      why: { rule: "unread", text: "The state of the group has not been read yet", known: {} },
    },
    lastOwner: null,
    announcement: null,
    orderedAt: -Infinity,
    cleanups: 0,
    cleanedIn: 0,
    warmedUpAt: -Infinity,
    waiting: null,
    servedIn: 0,
    loggedSplitBrain: "",
  };
}

/** The volumes that the resources of a group name. */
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

/** Whether an earlier run has left it running, and it may go on. */
export function isAdoptable({ leftoverEpoch: left }: Group): boolean {
  return typeof left === "number";
}

/** Whether it is this node's and does not run yet. */
export function isStarting({ phase }: Group): boolean {
  return phase === "taken" || phase === "starting";
}

/** Whether it is this node's and on its way down. */
export function isLeaving({ phase, pendingStopReason: leaving }: Group): boolean {
  return leaving !== null || phase === "stopping" || phase === "releasing";
}

/** Phases in which the group's lease is asked for. */
export function isServing(group: Group): boolean {
  return group.phase === "taken" || group.phase === "starting" || group.phase === "running" ||
    group.phase === "stopping" && !group.isStoppingByForce;
}

/** The record that `start` gives when a sole replica serves without a quorum's word. */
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

/** Why a group may not run on this node now. */
export interface OwnFailure {
  readonly reason: string;
  /** After an unclean stop: the failure that made the stop necessary. */
  readonly cause?: string;
  /** A cleanup with a higher number forgets it. */
  readonly cleanups: number;
  readonly at: number;
  /** Infinity: only a cleanup ends it. */
  readonly until: number;
}

/** Whether a group has one candidate and no volumes, as an instance does. No other node takes it. */
export function isPinned({ config, volumes }: Group): boolean {
  return config.candidates.length === 1 && volumes.length === 0;
}
