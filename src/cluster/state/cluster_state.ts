/** The state of the core as one tree of plain objects, and the basic operations on it. */
import type { Cause } from "../../base/causes.ts";
import { constraintsOf, relatedGroups } from "../../config/constraints/constraints.ts";
import { attachedVolumes } from "../../config/constraints/shared.ts";
import type { Config } from "../../config/types.ts";
import type { Rule } from "../../explanations/rules.ts";
import { needsMajority } from "./quorum_policy.ts";
import type { FileMemory, Reservation } from "../../protocol/config_hints.ts";
import type { ClusterEffect } from "../../protocol/events.ts";
import type {
  AgentPhase,
  ClusterRecord,
  Frame,
  GroupRecord,
  Heartbeat,
  LogEvent,
  Message,
  NodeIncarnation,
  Proposal,
  ProtocolRange,
  RegisterName,
  ReplicaReport,
  SeenVotes,
  VoterLogRecord,
} from "../../protocol/messages.ts";
import type { Random } from "../../protocol/random.ts";
import type { StatedShutdown } from "../../protocol/shutdown_plan.ts";
import { protocolOf } from "../../protocol/versions.ts";
import type { Acceptor } from "./acceptor_state.ts";
import type { PendingCommand } from "./command_state.ts";
import type { DeepReadonly } from "./deep_readonly.ts";
import { Group, type ReadonlyGroup, volumesOf } from "./group_state.ts";
import type { NetworkState } from "./network_state.ts";
import type { Fencing, Pair } from "./pair_state.ts";
import type { Membership } from "./peer_state.ts";
import type { PowerState } from "./power_state.ts";
import { createRegister, type Outcome, type Register } from "./register_state.ts";
import type { TransitionState } from "./transition_state.ts";
import { fencesForQuorum } from "./quorum_policy.ts";
import type { TargetTestState } from "./target_test_state.ts";

/** What the core needs to know at the start of an agent. */
export interface ClusterInit {
  readonly config: Config;
  /** Name of this node in the configuration. */
  readonly node: string;
  /** The number of this agent process. It is stored durably and increases at each start. */
  readonly incarnation: number;
  /** Random id for a voter whose log is empty; ignored when the log holds an identity. */
  readonly voterId: string;
  /** Monotonic milliseconds, the same clock as in every later step. */
  readonly now: number;
  /** Seeds the random retry delays. It should differ between nodes. */
  readonly seed: number;
  /** The voter's log as it was read back; empty for a new voter, or one that lost its state. */
  readonly log: readonly VoterLogRecord[];
  /** The progress of the voters, as previous agent processes stored it. */
  readonly seenVotes?: Readonly<Record<string, SeenVotes>>;
  /** The content of the last `rememberFiles` effect of a previous agent process. */
  readonly files?: FileMemory;
  /**
   * The length in milliseconds that the last `keepHold` effect stored. If `deadtime` is longer, the
   * caller must have stored that instead.
   */
  readonly hold?: number;
  /**
   * The groups that a previous agent process left running, each with the epoch in which it was
   * started.
   */
  readonly left?: Readonly<Record<string, number>>;
  /**
   * The supported versions of the cluster protocol. The default is the range that this program
   * implements.
   */
  readonly speaks?: ProtocolRange;
}

/** Durations in milliseconds. */
export interface Timing {
  readonly keepalive: number;
  readonly warntime: number;
  readonly deadtime: number;
  readonly initdead: number;
  readonly shrinkAfter: number;
  readonly lease: number;
}

/**
 * Returns the length of the lease that a voter's window protects. This tolerates clocks that drift by
 * 10% in opposite directions, because 0.8 / 0.9 < 1 / 1.1.
 */
export function leaseWithin(window: number): number {
  return 0.8 * window;
}

/** Selects the times from the cluster's settings. */
export function createTiming(cluster: Config["cluster"]): Timing {
  const { keepalive, warntime, deadtime, initdead, shrinkAfter } = cluster;
  return { keepalive, warntime, deadtime, initdead, shrinkAfter, lease: leaseWithin(deadtime) };
}

/** The complete state of the core, which `step` modifies. */
export interface ClusterState {
  /** The running configuration. A push replaces it (see `voters/config_push.ts`). */
  config: Config;
  readonly self: NodeIncarnation;
  readonly speaks: ProtocolRange;
  /** The times in use, which may be more tolerant than the configured ones (`voters/timing.ts`). */
  timing: Timing;
  /** When some node last needed all the tolerance of `timing`. */
  timingNeededAt: number;
  /** When this node last saw a `deadtime` other than its configured one. */
  timesDifferedAt: number;
  readonly startedAt: number;
  /** Milliseconds spent listening for peers after the start, see `register/startup_wait.ts`. */
  listenedFor: number;
  /** Time of the last step. */
  now: number;
  readonly random: Random;
  phase: AgentPhase;
  /** The sequence number of the last frame sent. */
  seq: number;
  /** Sending times of the newest own frames. The last one belongs to `seq`. */
  sentAt: number[];
  lastHeartbeat: number;
  /** The peers should learn of a change before the next regular heartbeat. */
  heartbeatRequested: boolean;
  readonly membership: Membership;
  readonly acceptor: Acceptor;
  readonly pair: Pair;
  readonly fencing: Fencing;
  /** A decaying maximum of the milliseconds that local votes took to become durable. */
  voteTime: number;
  /** The local voter's progress when this agent started. */
  readonly votesBegun: number;
  /**
   * The highest progress seen of each other voter. This node's entry records when its own voter
   * held all registers.
   */
  readonly seenVotes: Map<string, SeenVotes>;
  readonly registers: Map<RegisterName, Register>;
  readonly outcomes: Outcome[];
  readonly groups: Map<string, Group>;
  /** The group of each volume in the running configuration. */
  readonly groupOfVolume: Map<string, Group>;
  /**
   * The registers in which a known record or a draft has ever named each volume. There are several if a
   * push has moved the volume to another group.
   */
  readonly registersOfVolume: Map<string, Set<Register>>;
  /** When the next full step is due, and what the last one saw. Null forbids partial steps (`scope.ts`). */
  review: { at: number; readonly facts: string } | null;
  readonly replicas: Map<string, ReplicaReport>;
  readonly commands: PendingCommand[];
  /** The time since which this node has continuously had a quorum, or null if it has none. */
  quorumSince: number | null;
  /** The time by which every configured node had been heard at least once, or null until then. */
  allHeardAt: number | null;
  /** The nodes whose last heartbeat announced a shutdown, see `groups/conditions/stopped_nodes.ts`. */
  stoppedNodes: readonly string[];
  shutdown: {
    readonly at: number;
    stoppedAt: number | null;
    /** The time since which no group remains to be released. */
    idleAt: number | null;
    done: boolean;
    /** Null: the agent was stopped by a signal. */
    plan: StatedShutdown | null;
  } | null;
  /**
   * The stage of a restart in place: `asking` for the hold, and then `parked`, in which no new
   * action begins.
   */
  restart: "asking" | "parked" | null;
  /** The state of the rules in `voters/voters.ts`. */
  readonly voters: {
    /**
     * Toggles whenever an operation is refused for its voter list, so that the next attempt uses
     * the other possible list. There are two while the first record, or a record that adds a voter,
     * is only partly accepted.
     */
    alternate: boolean;
    /**
     * The time since which the local voter has held a newer voter list than the known one, or null.
     */
    aheadSince: number | null;
    repairedAt: number;
    /** The time since which this node could push its configuration (`voters/automatic_push.ts`). */
    unpushedSince: number | null;
  };
  /** Whether maintenance mode is on, as the last `maintenance` effect reported it. */
  maintenance: boolean;
  /** Frames are ignored until then. See `groups/failures/withdrawal.ts`. */
  withdrawnUntil: number;
  /** Leases are enforced in spite of maintenance mode. See `groups/lease/lease_enforcement.ts`. */
  enforcement: {
    /** The version of the `cluster` record at the last request. */
    readonly version: number;
    readonly requestedAt: number;
    readonly isDone: boolean;
    /** The agent is about to exit, so it also searches for stray copies. */
    readonly isFinal: boolean;
    /** A resource could not be stopped. */
    readonly hasStrays?: boolean;
  } | null;
  /**
   * The running configuration exactly as in its file. `config` additionally lists the nodes that
   * are being removed, and has the effective quorum mode.
   */
  pushed: Config;
  /** The content of the configuration file, if it differs from the running configuration. */
  file: { readonly config: Config; readonly live: boolean } | null;
  readonly transition: TransitionState;
  /** The last report of each node, see `register/remnants.ts`. */
  remnants: readonly Reservation[];
  /**
   * The group and digest of each removed resource whose name another group had too. Such a name does
   * not identify a resource.
   */
  readonly sharedNames: Set<string>;
  /** The last epoch and ballot number of removed groups, which must not be used again. */
  readonly removed: Map<string, { readonly epoch: number; readonly maxN: number }>;
  /** Hashes of the files that this node has run, the newest last, see `groups/conditions/missed_push.ts`. */
  ran: readonly string[];
  supersededBy: NonNullable<FileMemory["supersededBy"]>;
  /** Groups that this node does not take, because it has missed a push that changed them. */
  oldFile: readonly string[];
  /** The prerequisites that are missing on this machine, by group. */
  unready: Readonly<Record<string, string>>;
  unreadyCauses: Readonly<Record<string, Cause>>;
  readonly targetTests: TargetTestState;
  /** Which ping targets answer this node. */
  reach: Readonly<Record<string, boolean>>;
  readonly network: NetworkState;
  /** The reason why this node may not run any group, or null if it may. */
  unfit: string | null;
  power: PowerState;
  /** The last effects about shared volumes, see `groups/shared_volumes.ts`. */
  readonly sharing: Map<string, string>;
  /**
   * The messages from this node to itself. They are handled like any others, but bypass the
   * network.
   */
  readonly inbox: Message[];
  effects: ClusterEffect[];
}

/** The state as queries, and all code outside the core, see it. */
export type ReadonlyState = DeepReadonly<ClusterState>;

/** Appends an effect to the output of the current step. */
export function emit(state: ClusterState, effect: ClusterEffect): void {
  state.effects.push(effect);
}

/** Removes and returns the effects of this step. */
export function takeEffects(state: ClusterState): ClusterEffect[] {
  const { effects } = state;
  state.effects = [];
  return effects;
}

/** Removes and returns the oldest message that this node has sent to itself. */
export function takeLocalMessage(state: ClusterState): Message | undefined {
  return state.inbox.shift();
}

/** Sends the next heartbeat early, because the peers should learn of a change. */
export function requestHeartbeat(state: ClusterState): void {
  state.heartbeatRequested = true;
}

/** Records that a heartbeat has been sent. */
export function recordHeartbeat(state: ClusterState): void {
  state.lastHeartbeat = state.now;
  state.heartbeatRequested = false;
}

/** Changes the phase of the agent, and tells the peers. */
export function enterPhase(state: ClusterState, phase: AgentPhase): void {
  state.phase = phase;
  requestHeartbeat(state);
}

/** Whether a pair keeps its previous mode, although its file specifies `majority`. */
export function awaitsThirdVoter({ config, pushed }: ReadonlyState): boolean {
  return needsMajority(pushed) && !needsMajority(config);
}

/** Has the agent store what the next run must know about configuration files. */
export function rememberFiles(state: ClusterState): void {
  const reservations = state.acceptor.reservations.map(({ until: _until, ...reservation }) =>
    reservation
  );
  const {
    ran,
    supersededBy,
    stoppedNodes,
    config: { nodes, cluster: { quorum, fenceDelay, bootAlone } },
  } = state;
  const fences = Object.fromEntries(nodes.map(({ name, fence }) => [name, fence]));
  const pair = awaitsThirdVoter(state) && { pair: { fenceDelay, bootAlone, fences } };
  const remnants = state.remnants.filter(({ node }) => node !== state.self.node);
  const memory = {
    ...{ ran, reservations, quorum, ...pair },
    ...(remnants.length > 0 && { remnants }),
    ...(Object.keys(supersededBy).length > 0 && { supersededBy }),
    ...(stoppedNodes.length > 0 && { stoppedNodes }),
  };
  emit(state, { type: "rememberFiles", memory });
}

/** Emits an entry for the event log. */
export function logEvent(
  state: ClusterState,
  level: LogEvent["level"],
  rule: Rule,
  text: string,
  known: LogEvent["known"],
  about: Pick<LogEvent, "group" | "node" | "public"> = {},
): void {
  emit(state, { type: "note", note: { level, rule, ...about, text, known } });
}

/** Sends a message to one node. A message to the local node goes to the inbox. */
export function sendTo(state: ClusterState, node: string, body: Message): void {
  if (node === state.self.node) state.inbox.push(body);
  else emit(state, { type: "send", to: node, frame: nextFrame(state, body) });
}

/** Sends a heartbeat to all other nodes, and returns its sequence number. */
export function broadcast(state: ClusterState, body: Heartbeat): number {
  const frame = nextFrame(state, body);
  emit(state, { type: "send", to: "*", frame });
  return frame.seq;
}

function nextFrame(state: ClusterState, body: Message): Frame {
  state.seq += 1;
  state.sentAt.push(state.now);
  return { ...state.self, seq: state.seq, protocol: activeProtocol(state), body };
}

/**
 * Returns when this node sent the frame with this sequence number, or null if it is too old to
 * matter.
 */
export function sendingTime(state: ReadonlyState, seq: number): number | null {
  return state.sentAt[state.sentAt.length - 1 - (state.seq - seq)] ?? null;
}

/** Discards the sending times that are too old to affect any lease or grant. */
export function forgetSendingTimes(state: ClusterState): void {
  const limit = state.now - 2 * state.timing.deadtime;
  let old = 0;
  while (old < state.sentAt.length && state.sentAt[old]! < limit) old++;
  // Remove them in batches, because each removal from the front moves the whole array.
  if (old < 64) return;
  state.sentAt.splice(0, old);
}

/** Returns the name of a group's register. */
export function groupRegister(group: string): RegisterName {
  return `group:${group}`;
}

/** The group of a register, unless it is the cluster's register or the group is unknown. */
export function groupOfRegister<State extends ReadonlyState>(
  { groups }: State,
  name: RegisterName,
): GroupIn<State> | undefined {
  if (name === "cluster") return undefined;
  return groups.get(name.slice("group:".length)) as GroupIn<State> | undefined;
}

/** Whether a register belongs to a group that the running configuration does not have. */
export function isRetired(state: ReadonlyState, name: RegisterName): boolean {
  return name !== "cluster" && groupOfRegister(state, name) === undefined;
}

/**
 * Applies a configuration to the existing groups, creates the state and register of each new
 * group, and forgets the removed groups, which must be idle.
 */
export function configureGroups(
  state: Pick<ClusterState, "groups" | "registers" | "groupOfVolume" | "removed">,
  all: Config,
): void {
  const { groups, registers, groupOfVolume, removed } = state;
  for (const [name, { epoch, register }] of groups) {
    if (all.groups.some((each) => each.name === name)) continue;
    removed.set(name, { epoch, maxN: registers.get(register)!.maxN });
    groups.delete(name);
    // A removed group can return while the peer decides alone, so its record must stay shared.
    if (!fencesForQuorum(all)) registers.delete(register);
  }
  for (const config of all.groups) {
    const register = groupRegister(config.name);
    const volumes = volumesOf(config, all.volumes);
    const ties = constraintsOf(all.groups, config.name);
    const group = groups.get(config.name);
    if (group !== undefined) {
      group.config = config;
      group.volumes = volumes;
      group.constraints = ties;
    } else {
      const { epoch = 0, maxN = 0 } = removed.get(config.name) ?? {};
      if (!registers.has(register)) registers.set(register, { ...createRegister(register), maxN });
      groups.set(config.name, new Group(config, volumes, register, ties, epoch));
    }
  }
  for (const [name, related] of relatedGroups(all.groups)) groups.get(name)!.related = related;
  groupOfVolume.clear();
  for (const group of groups.values()) {
    for (const { name } of group.volumes) groupOfVolume.set(name, group);
    const attached = attachedVolumes(group.config);
    group.usedVolumes = [
      ...group.volumes,
      ...all.volumes.filter(({ name }) => attached.includes(name)),
    ];
  }
}

/** Stores the report of a local replica, unless the replica has been closed in the meantime. */
export function storeReport(state: ClusterState, volume: string, report: ReplicaReport): void {
  const isIn = (config: Config | null) => config?.volumes.some(({ name }) => name === volume);
  const isKnown = state.groupOfVolume.has(volume) || state.replicas.has(volume);
  if (isKnown || isIn(state.config) || isIn(state.transition.target)) {
    state.replicas.set(volume, report);
  }
  requestHeartbeat(state);
}

/** Forgets the local replicas that the running configuration does not have. */
export function forgetReports({ config, replicas }: ClusterState): void {
  for (const volume of replicas.keys()) {
    if (config.volumes.every(({ name }) => name !== volume)) replicas.delete(volume);
  }
}

/** The known-chosen record of the cluster; null if there is none or it is not known yet. */
export function knownCluster(state: ReadonlyState): ClusterRecord | null {
  return (state.registers.get("cluster")?.known?.record ?? null) as ClusterRecord | null;
}

/** Returns the protocol version in which this node sends its messages. */
export function activeProtocol(state: ReadonlyState): number {
  return Math.max(protocolOf(knownCluster(state)), state.speaks.least);
}

/** Whether a value belongs to the `cluster` register. */
export function isClusterRecord(value: Proposal["value"]): value is ClusterRecord {
  return "voters" in value;
}

/** The known-chosen record of a group; null if there is none or it is not known. */
export function knownGroup(state: ReadonlyState, group: ReadonlyGroup): GroupRecord | null {
  return (state.registers.get(group.register)?.known?.record ?? null) as GroupRecord | null;
}

/** A group that is looked up in a state. It is writable only if that state is. */
export type GroupIn<State> = State extends ClusterState ? Group : ReadonlyGroup;
