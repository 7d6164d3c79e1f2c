/** The state of the core as plain data, for `status`, the status page and tests. */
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
  gatherStanding,
  isComingUp,
  ownReplicas,
  statedUnready,
} from "./groups/placement/facts.ts";
import { says } from "./groups/placement/group_location.ts";
import { isUnread, withTies } from "./groups/placement/places.ts";
import { silenceStep } from "./liveness.ts";
import { rankCandidates, type Ranked } from "./ownership/candidates.ts";
import { decideByStanding } from "./ownership/decide.ts";
import { countVotes, hasQuorum, type Votes } from "./register/quorum.ts";
import { silentVotersProblem } from "./register/silent_voters.ts";
import {
  awaitedAtFirst,
  awaitedToAdmit,
  remedyOf,
  strangeState,
} from "./register/strange_state.ts";
import {
  knownCluster,
  knownGroup,
  protocolInForce,
  type ReadonlyState,
} from "./state/cluster_state.ts";
import { isLeaving, isServing, type ReadonlyGroup } from "./state/group_state.ts";
import { type FrameCounters, isAlive } from "./state/peer_state.ts";
import { needsMajority } from "./state/quorum_policy.ts";
import { leavingNodes, pushUnderWay, votersToPush } from "./voters/config_push.ts";

/** How regularly a node is heard: how often its silences lasted so many steps. Milliseconds. */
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
  /** Own links are always up here: what is bound the agent knows. */
  readonly links: readonly { readonly index: number; readonly up: boolean }[];
  readonly incarnation: number;
  readonly phase: AgentPhase | null;
  /** Milliseconds since its newest frame; null: none since the own start; 0 for this node. */
  readonly heardAgo: number | null;
  /** Silences between its frames while it lived; null for this node. */
  readonly silence: SilenceView | null;
  /** Whether it runs the same configuration; null: not said yet. */
  readonly sameConfig: boolean | null;
  /** Hash of what it runs; null: not said yet. */
  readonly configHash: string | null;
  /** By volume. */
  readonly replicas: Readonly<Record<string, ReplicaHealth>>;
  /** By ping target. */
  readonly reach: Readonly<Record<string, boolean>>;
  /** null: not heard. */
  readonly speaks: ProtocolRange | null;
  /** Why it may run no group, as it said last; null: it may. */
  readonly unfit: string | null;
  /** Milliseconds that its votes take to be durable, where that is long. */
  readonly voteTime: number;
}

/** One group as this node sees it. */
export interface GroupView {
  readonly name: string;
  /** By the known-chosen record; null: released, never started, or not known. */
  readonly owner: string | null;
  readonly state: GroupState;
  readonly epoch: number;
  /** On the owner, until when by its clock; Infinity: sole; 0: no lease, or another node owns it. */
  readonly leaseUntil: number;
  /** Where an operator moved it, if that still counts. */
  readonly movedTo: string | null;
  /** The newest decision of this node about it. */
  readonly why: Decision;
  /** By node: why it will not run there before a cleanup. */
  readonly failed: Readonly<Record<string, string>>;
  /** By node: the same with how often, and when it may try again. */
  readonly failures: Readonly<Record<string, GroupFailure>>;
  /** Nodes that are heard, and do not take it since they missed a push. */
  readonly oldFile: readonly string[];
  /** By node that is heard: what it lacks to start the group. */
  readonly unready: Readonly<Record<string, string>>;
  /** Most wanted first, each with what speaks against it now. */
  readonly candidates: readonly Ranked[];
}

/** A fence as `status` shows it. */
export interface FenceView {
  readonly node: string;
  /** `pending`: it is being tried; `failed`: it will be tried again. */
  readonly state: "pending" | "failed";
  readonly attempts: number;
  /** What the last attempt that did not succeed said. */
  readonly detail: string;
}

/** All that `status` shows of the cluster. */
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
    /** What keeps the voters that are heard from deciding, and the mend. */
    readonly problem?: string;
    /** The node that decides alone by the record. */
    readonly solo?: string;
    /** In a mode for pairs: whether this node may go on without its peer, as the mode says. */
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
  /** Dropped and doubled frames since the start. */
  readonly frames: Readonly<FrameCounters>;
  readonly maintenance: boolean;
  readonly protocol: { readonly inForce: number; readonly speaks: ProtocolRange };
  readonly config: ConfigView;
}

/** Which configuration runs, is on the disk, and was pushed. */
export interface ConfigView {
  /** Hash of what runs here. */
  readonly running: string;
  /** Hash of what the file holds, where that is another and good one. */
  readonly file: string | null;
  /** Hash of what was pushed last; null: nothing was yet. */
  readonly pushed: string | null;
  /** Voters that the running configuration does not name any more. */
  readonly leaving: readonly string[];
  /** What the change of voters still waits for; null: nothing. */
  readonly waitsFor: string | null;
  /** What only a push puts right about the voters; null: nothing. */
  readonly voters: string | null;
}

/** Looks at the core. `now`: of the same clock as the steps. */
export function view(state: ReadonlyState, now: number): ClusterView {
  const { config, self, groups } = state;
  const { have, votes, expected, needed, missing } = countVotes(state);
  const strange = strangeState(state);
  const problem = strange !== null
    ? remedyOf(strange)
    : silentVotersProblem(state) ?? awaitedAtFirst(state) ?? (have ? null : awaitedToAdmit(state));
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
    protocol: { inForce: protocolInForce(state), speaks: state.speaks },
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
  for (const { node, alive, failed } of facts.nodes) {
    const said = node === state.self.node
      ? statedUnready(state)
      : state.membership.peers.get(node)?.heartbeat;
    const lacks = said?.unready?.[name];
    if (alive && typeof lacks === "string") unready[node] = lacks;
    if (alive && failed !== null) failures[node] = failed;
  }
  return {
    name,
    owner: group.servesAsSoleReplica ? state.self.node : record?.owner?.node ?? null,
    state: groupStateOf(state, group, record, now),
    epoch: record?.epoch ?? group.epoch,
    leaseUntil: group.lease.until,
    movedTo: record?.wanted ?? null,
    why: decisionNow(state, group, now),
    failed: Object.fromEntries(
      Object.entries(failures).map(([node, failure]) => [node, failureText(failure)]),
    ),
    failures,
    oldFile: facts.nodes.filter(({ alive, oldFile }) => alive && oldFile).map(({ node }) => node),
    unready,
    candidates: rankCandidates(withTies(state, group, facts)),
  };
}

/** Whether it serves nothing now: after a pause of the process nobody may have noticed yet. */
function isFrozen(
  { lease: { frozenSince, until: leaseUntil } }: ReadonlyGroup,
  now: number,
): boolean {
  return frozenSince !== null || leaseUntil <= now;
}

/** The newest decision, unless what is known since says more about why the group does not run. */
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
  return decideByStanding({
    ...gatherStanding(state, group),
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
      return "taking";
    case "starting":
    case "running":
      if (isFrozen(group, now)) return "frozen";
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
        return says(state, record.owner.node, "volumesOnly", group) ? "stopped" : "stopping";
      }
      if (owned) return isComingUp(state, group, record) ? "starting" : "running";
      if (mayServeUnheard(state, group, record)) return "unknown";
      return group.failures.ban || hasFailedEverywhere(state, group) ? "failed" : "stopped";
    }
  }
}

/**
 * Whether the owner on record is silent: cut off, it may serve on as the only one that is up to date.
 * Without a quorum any candidate that is silent may have become the owner.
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

/** Whether candidates that are heard have all failed the group: it waits for one of them, or for a human. */
function hasFailedEverywhere(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const heard = gatherFacts(state, group).nodes.filter(({ node, alive }) =>
    alive && group.config.candidates.includes(node)
  );
  return heard.length > 0 && heard.every(({ failed }) => failed !== null);
}
