/** The state of the core as plain data, for `status`, the dashboard and tests. */
import { type Cause, knownCause } from "../base/causes.ts";
import type { Decision } from "../protocol/decision.ts";
import type {
  AgentPhase,
  ClusterRecord,
  GroupFailure,
  GroupRecord,
  GroupState,
  NodeState,
  ProtocolRange,
  ReplicaHealth,
} from "../protocol/messages.ts";
import { failureText } from "../protocol/wording.ts";
import { ownerLostSince } from "./groups/lease/owner_loss.ts";
import { departureOf, describeDeparture } from "./groups/migration/migration_hints.ts";
import {
  gatherFacts,
  gatherGroupFacts,
  ownReplicas,
  statedUnready,
} from "./groups/placement/facts.ts";
import { isRetriedOn, nodeReports, stateOnPeer } from "./groups/placement/group_location.ts";
import { isUnread, withConstraints } from "./groups/placement/colocation.ts";
import { silenceStep } from "./liveness.ts";
import { rankCandidates, type RankedCandidate } from "./ownership/candidates.ts";
import { decideFromGroupFacts } from "./ownership/decide.ts";
import { futureResorts, retrying } from "./ownership/last_resort.ts";
import { countVotes, hasQuorum, type Votes } from "./register/quorum.ts";
import { silentVotersProblem } from "./register/silent_voters.ts";
import {
  admissionProblem,
  foreignVoterState,
  formationProblem,
  remedyOf,
} from "./register/foreign_voter_state.ts";
import {
  activeProtocol,
  knownCluster,
  knownGroup,
  type ReadonlyState,
} from "./state/cluster_state.ts";
import { isLeaving, isRetrying, isServing, type ReadonlyGroup } from "./state/group_state.ts";
import { type FrameCounters, isAlive } from "./state/peer_state.ts";
import { needsMajority } from "./state/quorum_policy.ts";
import { leavingNodes, pushUnderWay, votersToPush } from "./voters/config_push.ts";

/** A histogram of the gaps between a node's frames, in buckets of `stepMs` milliseconds. */
export interface SilenceView {
  readonly stepMs: number;
  readonly counts: readonly number[];
  readonly longestMs: number;
}

/** One node as this node sees it. */
export interface NodeView {
  readonly name: string;
  readonly state: NodeState;
  readonly role: "node" | "witness";
  /** Whether the record lists it as a voter under its present id. */
  readonly voter: boolean;
  /**
   * The state of each link. The local node's links always show as up, because only the agent knows
   * whether they are bound.
   */
  readonly links: readonly { readonly index: number; readonly up: boolean }[];
  readonly incarnation: number;
  readonly phase: AgentPhase | null;
  /**
   * Milliseconds since the node's last frame. It is 0 for the local node, and null if no frame has
   * arrived.
   */
  readonly heardAgo: number | null;
  /** The gaps between the node's frames while it was alive. It is null for the local node. */
  readonly silence: SilenceView | null;
  /** Whether the node runs the same configuration, or null before its first heartbeat. */
  readonly sameConfig: boolean | null;
  /** The hash of the node's running configuration, or null before its first heartbeat. */
  readonly configHash: string | null;
  /** The state of the node's replicas, by volume name. */
  readonly replicas: Readonly<Record<string, ReplicaHealth>>;
  /** The node's result for each ping target and check. */
  readonly reach: Readonly<Record<string, boolean>>;
  /** The protocol versions that the node supports, or null before its first heartbeat. */
  readonly speaks: ProtocolRange | null;
  /** The last reported reason why the node may not run any group, or null. */
  readonly unfit: string | null;
  /**
   * The milliseconds that the node needs to make a vote durable. It is 0 for a peer whose votes are
   * fast.
   */
  readonly voteTime: number;
}

/** One group as this node sees it. */
export interface GroupView {
  readonly name: string;
  /**
   * The owner in the known-chosen record. It is null if the group is released, was never started or
   * has not been read.
   */
  readonly owner: string | null;
  readonly state: GroupState;
  readonly epoch: number;
  /**
   * The end of this node's lease on its own clock. It is Infinity for a sole owner, and 0 without a
   * lease.
   */
  readonly leaseUntil: number;
  /** The target of a manual move that is still in effect. */
  readonly movedTo: string | null;
  /** This node's latest decision about the group. */
  readonly why: Decision;
  /** The reason for each node's ban, by node name. */
  readonly failed: Readonly<Record<string, string>>;
  /** The same bans, with their failure counts and remaining times. */
  readonly failures: Readonly<Record<string, GroupFailure>>;
  /** The reachable nodes that do not take the group because they missed a push. */
  readonly oldFile: readonly string[];
  /** The prerequisites of the group that are missing on each reachable node. */
  readonly unready: Readonly<Record<string, string>>;
  readonly unreadyCauses: Readonly<Record<string, Cause>>;
  /** The candidates, best first, each with any reason why it cannot run the group. */
  readonly candidates: readonly (RankedCandidate & { readonly lastResort?: true })[];
}

/** A fence as `status` shows it. */
export interface FenceView {
  readonly node: string;
  /** A `pending` fence is in progress, and a `failed` one will be retried. */
  readonly state: "pending" | "failed";
  readonly attempts: number;
  /** The error of the last failed attempt. */
  readonly detail: string;
}

/** The cluster core's contribution to `status`. */
export interface ClusterView {
  readonly node: string;
  readonly incarnation: number;
  readonly phase: AgentPhase;
  readonly voterId: string;
  readonly quorum: {
    readonly have: boolean;
    readonly mode: string;
    readonly votes: number;
    readonly expected: number;
    readonly needed: number;
    readonly missing: Votes["missing"];
    /** The reason why the reachable voters cannot decide, with the remedy. */
    readonly problem?: string;
    /** The node that the record allows to decide alone. */
    readonly solo?: string;
    /** In a two-node quorum mode, whether this node could continue if its peer failed. */
    readonly joint?: boolean;
    /** A fence that is under way or did not succeed. */
    readonly fence?: FenceView;
  };
  readonly nodes: readonly NodeView[];
  readonly groups: readonly GroupView[];
  readonly records: {
    readonly cluster: ClusterRecord | null;
    readonly groups: Readonly<Record<string, GroupRecord | null>>;
  };
  /** The counts of dropped and duplicate frames since the agent started. */
  readonly frames: Readonly<FrameCounters>;
  readonly maintenance: boolean;
  readonly protocol: { readonly inForce: number; readonly speaks: ProtocolRange };
  readonly config: ConfigView;
}

/** The running configuration, the one on disk and the one that was pushed. */
export interface ConfigView {
  /** The hash of the running configuration. */
  readonly running: string;
  /**
   * The hash of the configuration file, if it is valid and differs from the running configuration.
   */
  readonly file: string | null;
  /** The hash of the last pushed configuration, or null if there was no push. */
  readonly pushed: string | null;
  /** Voters that the running configuration does not name any more. */
  readonly leaving: readonly string[];
  /** What an unfinished push is waiting for, or null. */
  readonly waitsFor: string | null;
  /** A difference between the voters and the configuration that requires a push, or null. */
  readonly voters: string | null;
}

/** Returns a snapshot of the core's state. `now` must come from the same clock as in `step`. */
export function view(state: ReadonlyState, now: number): ClusterView {
  const { config, self, groups } = state;
  const { have, votes, expected, needed, missing } = countVotes(state);
  const strange = foreignVoterState(state);
  const problem = strange !== null
    ? remedyOf(strange)
    : silentVotersProblem(state) ?? formationProblem(state) ??
      (have ? null : admissionProblem(state));
  const records: Record<string, GroupRecord | null> = {};
  for (const [name, group] of groups) records[name] = knownGroup(state, group);
  return {
    node: self.node,
    incarnation: self.incarnation,
    phase: state.phase,
    voterId: state.acceptor.voterId,
    quorum: {
      have,
      mode: config.cluster.quorum,
      votes,
      expected,
      needed,
      missing,
      ...(problem !== null && { problem }),
      ...pairView(state),
    },
    nodes: config.nodes.map(({ name, witness }) => nodeView(state, now, name, witness)),
    groups: [...groups.values()].map((group) => groupView(state, group, now)),
    records: { cluster: knownCluster(state), groups: records },
    frames: { ...state.membership.counters },
    maintenance: state.maintenance,
    protocol: { inForce: activeProtocol(state), speaks: state.speaks },
    config: {
      running: state.pushed.hash,
      file: state.file?.config.hash ?? null,
      pushed: knownCluster(state)?.config ?? null,
      leaving: leavingNodes(state).map(({ name }) => name),
      waitsFor: pushUnderWay(state),
      voters: votersToPush(state),
    },
  };
}

function pairView(state: ReadonlyState): Pick<ClusterView["quorum"], "solo" | "joint" | "fence"> {
  const fence = fenceView(state);
  if (needsMajority(state.config)) return fence === null ? {} : { fence };
  const solo = knownCluster(state)?.solo;
  return {
    joint: state.pair.joint,
    ...(solo !== undefined && { solo }),
    ...(fence !== null && { fence }),
  };
}

function fenceView({ fencing }: ReadonlyState): FenceView | null {
  const { pending, target: node, attempt: attempts, failures, detail } = fencing;
  if (pending === null && failures === 0) return null;
  return { node, state: pending === null ? "failed" : "pending", attempts, detail };
}

function nodeView(state: ReadonlyState, now: number, name: string, witness: boolean): NodeView {
  const cluster = knownCluster(state);
  const role = witness ? "witness" : "node";
  const standby = cluster?.standby.includes(name) ?? false;
  const isVoter = (voterId: string | undefined) =>
    cluster?.voters.some((voter) => voter.node === name && voter.voterId === voterId) ?? false;
  const peer = state.membership.peers.get(name);
  if (peer === undefined) {
    const own = state.config.nodes.find((node) => node.name === name)!;
    return {
      name,
      state: standby ? "standby" : "online",
      role,
      voter: isVoter(state.acceptor.voterId),
      links: own.links.map((_, index) => ({ index, up: true })),
      incarnation: state.self.incarnation,
      phase: state.phase,
      heardAgo: 0,
      silence: null,
      sameConfig: true,
      configHash: state.config.hash,
      replicas: ownReplicas(state),
      reach: state.reach,
      speaks: state.speaks,
      unfit: state.unfit,
      voteTime: Math.ceil(state.voteTime),
    };
  }
  const { heartbeat, liveness } = peer;
  return {
    name,
    state: !isAlive(peer)
      ? "offline"
      : liveness === "late"
      ? "late"
      : standby
      ? "standby"
      : "online",
    role,
    voter: isVoter(heartbeat?.voterId),
    links: peer.links.map(({ up }, index) => ({ index, up })),
    incarnation: peer.incarnation,
    phase: isAlive(peer) ? heartbeat?.phase ?? null : null,
    heardAgo: peer.lastHeard === null ? null : Math.max(0, now - peer.lastHeard),
    silence: {
      stepMs: silenceStep(state.timing.keepalive),
      counts: [...peer.silences],
      longestMs: peer.longestSilence,
    },
    configHash: heartbeat?.configHash ?? null,
    sameConfig: heartbeat === null ? null : heartbeat.configHash === state.config.hash,
    replicas: heartbeat?.replicas ?? {},
    reach: heartbeat?.reach ?? {},
    speaks: heartbeat?.speaks ?? null,
    unfit: heartbeat?.unfit ?? null,
    voteTime: heartbeat?.voteTime ?? 0,
  };
}

function groupView(state: ReadonlyState, group: ReadonlyGroup, now: number): GroupView {
  const { name } = group.config;
  const record = knownGroup(state, group);
  const facts = gatherFacts(state, group);
  const failures: Record<string, GroupFailure> = {};
  const unready: Record<string, string> = {};
  const unreadyCauses: Record<string, Cause> = {};
  for (const { node, alive, failed } of facts.nodes) {
    const said = node === state.self.node
      ? statedUnready(state)
      : state.membership.peers.get(node)?.heartbeat;
    const lacks = said?.unready?.[name];
    const cause = knownCause(said?.unreadyCauses?.[name]);
    // A test without an answer predicts no failure. Its node reports it as a problem of its own.
    if (alive && typeof lacks === "string" && cause !== "unanswered") {
      unready[node] = lacks;
      unreadyCauses[node] = cause;
    }
    if (alive && failed !== null) failures[node] = failed;
  }
  const resorts = futureResorts(facts);
  return {
    name,
    owner: group.servesAsSoleReplica ? state.self.node : record?.owner?.node ?? null,
    state: groupStateOf(state, group, record, now),
    epoch: record?.epoch ?? group.epoch,
    leaseUntil: group.lease.until,
    movedTo: record?.wanted ?? null,
    why: retryOnPeer(state, group, failures) ?? decisionNow(state, group, now),
    failed: Object.fromEntries(
      Object.entries(failures).map(([node, failure]) => [node, failureText(failure)]),
    ),
    failures,
    oldFile: facts.nodes.filter(({ alive, oldFile }) => alive && oldFile).map(({ node }) => node),
    unready,
    unreadyCauses,
    candidates: rankCandidates(withConstraints(state, group, facts)).map((each) =>
      resorts.includes(each.node) ? { ...each, lastResort: true } : each
    ),
  };
}

/** Explains a failed group that has an active node, as that node does. */
function retryOnPeer(
  state: ReadonlyState,
  group: ReadonlyGroup,
  failures: GroupView["failures"],
): Decision | null {
  const node = knownGroup(state, group)?.owner?.node ?? "";
  const isRetried = group.placement.decision.why.rule === "owned" && hasQuorum(state) &&
    Object.hasOwn(failures, node) && isRetriedOn(state, group, node);
  return isRetried ? retrying(node, failures[node]!) : null;
}

/**
 * Whether the group has no valid lease. The time is checked too, because no step may have run since
 * a pause.
 */
function isFrozen(
  { lease: { frozenSince, until: leaseUntil } }: ReadonlyGroup,
  now: number,
): boolean {
  return frozenSince !== null || leaseUntil <= now;
}

/**
 * Returns the latest decision, or a more current explanation if the lease or the quorum has been
 * lost or a migration has begun.
 */
function decisionNow(state: ReadonlyState, group: ReadonlyGroup, now: number): Decision {
  const { decision } = group.placement;
  if (isServing(group) && isFrozen(group, now) && decision.why.rule === "serving") {
    const text = `The group is suspended on ${state.self.node}, because its lease has expired`;
    return { ...decision, why: { rule: "frozen", text, known: decision.why.known } };
  }
  const departure = decision.why.rule === "owned" && departureOf(state, group);
  if (departure) return describeDeparture(departure);
  if (hasQuorum(state) || isLeaving(group)) return decision;
  // Nothing is decided while a register awaits its read, so a decision can outlast the quorum.
  if (group.phase === "idle" && isUnread(state, group)) {
    const text = "No quorum, so the state of the group is unknown";
    return { action: "wait", why: { rule: "no-quorum", text, known: {} } };
  }
  return decideFromGroupFacts({
    ...gatherGroupFacts(state, group),
    sole: group.lease.until === Infinity,
  })!;
}

function groupStateOf(
  state: ReadonlyState,
  group: ReadonlyGroup,
  record: GroupRecord | null,
  now: number,
): GroupState {
  switch (group.phase) {
    case "taken":
      return isRetrying(group) ? "failed" : "taking";
    case "starting":
    case "running":
      if (isFrozen(group, now)) return "frozen";
      if (isRetrying(group)) return "failed";
      if (group.isStoppedWithVolumes) return group.phase === "running" ? "stopped" : "stopping";
      return group.volumeSubset === null ? group.phase : "starting";
    case "stopping":
    case "releasing":
      return "stopping";
    case "idle": {
      const taking = state.registers.get(group.register)?.attempt?.change?.purpose === "take";
      if (taking) return "taking";
      const owned = record !== null && record.owner !== null &&
        record.owner.node !== state.self.node && ownerLostSince(state, group, record) === null;
      if (owned && record.stopped) {
        return nodeReports(state, record.owner.node, "volumesOnly", group) ? "stopped" : "stopping";
      }
      if (owned && isRetriedOn(state, group, record.owner.node)) return "failed";
      if (owned) return stateOnPeer(state, group, record);
      if (awaitsRecord(state, group) || mayServeUnheard(state, group, record)) return "unknown";
      return group.failures.ban || hasFailedEverywhere(state, group) ? "failed" : "stopped";
    }
  }
}

/** Whether this node has read no record of the group yet, or only one that it knows to be outdated. */
function awaitsRecord(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const { decision, outdatedSince } = group.placement;
  return isUnread(state, group) || decision.why.rule === "unread" && outdatedSince !== null;
}

/**
 * Whether an unreachable node may be serving the group. The recorded owner may continue as a sole
 * owner, and without a quorum any unreachable candidate may have taken the group.
 */
function mayServeUnheard(
  state: ReadonlyState,
  group: ReadonlyGroup,
  record: GroupRecord | null,
): boolean {
  const owner = record?.owner?.node;
  const owners = owner !== undefined ? [owner] : hasQuorum(state) ? [] : group.config.candidates;
  return owners.some((node) => {
    const peer = state.membership.peers.get(node);
    return peer !== undefined && !isAlive(peer);
  });
}

/**
 * Whether all reachable candidates are banned, so that the group waits for a ban to expire or for a
 * cleanup.
 */
function hasFailedEverywhere(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const heard = gatherFacts(state, group).nodes.filter(({ node, alive }) =>
    alive && group.config.candidates.includes(node)
  );
  return heard.length > 0 && heard.every(({ failed }) => failed !== null);
}
