/** Gathers the input of the ownership decision from records, membership and replica reports. */
import { causeLines, OUTPUT_LIMITS } from "../../../base/cause_lines.ts";
import { ratingOf } from "../../../config/constraints/check_results.ts";
import type {
  GroupFailure,
  GroupRecord,
  Heartbeat,
  ReplicaHealth,
  ReplicaReport,
} from "../../../protocol/messages.ts";
import type { GroupFacts, NodeFacts, OwnershipInput } from "../../ownership/input.ts";
import { decidesAlone } from "../../register/pair_quorum.ts";
import { hasQuorum } from "../../register/quorum.ts";
import { fileOf } from "../../register/reservations.ts";
import { slowestVote } from "../../register/retry.ts";
import {
  groupOfRegister,
  knownCluster,
  knownGroup,
  type ReadonlyState,
} from "../../state/cluster_state.ts";
import { isAdoptable, isServing, type ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive, isMutuallyReachable, type ReadonlyPeer } from "../../state/peer_state.ts";
import { decidesApart } from "../../state/quorum_policy.ts";
import { rankingConfig } from "../conditions/followed_users.ts";
import { networkFacts } from "../conditions/network_facts.ts";
import { heldFor, peerRating, reachOf } from "../conditions/node_stability.ts";
import { powerRisk } from "../conditions/power_risk.ts";
import { conflictAt } from "../lease/conflicts.ts";
import { isSole } from "../lease/lease.ts";
import { ownerLostSince } from "../lease/owner_loss.ts";
import { usesElsewhere } from "../record/volume_uses.ts";
import { missesOnlyStoppedNodes } from "../conditions/stopped_nodes.ts";

/** Whether the recorded owner is a peer that reports the group as still starting. */
export function isStartingOnPeer(
  { membership }: ReadonlyState,
  { config: { name } }: ReadonlyGroup,
  { owner }: GroupRecord,
): boolean {
  const heartbeat = membership.peers.get(owner?.node ?? "")?.heartbeat;
  return heartbeat?.starting?.includes(name) ?? false;
}

/** Returns the node on which the group has finished starting, according to its owner, or null. */
export function runsAt(state: ReadonlyState, group: ReadonlyGroup): string | null {
  const record = knownGroup(state, group);
  const node = record?.owner?.node;
  if (record === null || node === undefined) return null;
  if (node === state.self.node) return group.phase === "running" ? node : null;
  const heartbeat = state.membership.peers.get(node)?.heartbeat;
  // An agent that is shutting down may have interrupted the start without reporting that.
  if (heartbeat?.phase === "stopping") return null;
  const asked = heartbeat?.asks[group.config.name];
  return asked === record.epoch && !isStartingOnPeer(state, group, record) ? node : null;
}

/**
 * Returns the lineage of a group's data, which comes from its last forced promotion or else from
 * the cluster record, or null if it is unknown. A replica of a different lineage is never
 * overwritten automatically.
 */
export function lineageOf(state: ReadonlyState, record: GroupRecord): string | null {
  return record.lineage ?? knownCluster(state)?.lineage ?? null;
}

/**
 * Returns the state of a local replica as it is reported to other nodes. A pending generation
 * counts as current once the known-chosen record names it, even before the superblock is updated.
 */
export function replicaHealth(
  state: ReadonlyState,
  volume: string,
  report: ReplicaReport,
): ReplicaHealth {
  const { replicaId, disk, epoch, unclean, blank, bound, mark, aheadOf, changed, pending } = report;
  let { generation } = report;
  for (const { name } of pending === null ? [] : state.registersOfVolume.get(volume) ?? []) {
    const group = groupOfRegister(state, name);
    const named = group && knownGroup(state, group)?.volumes[volume]?.generation;
    if (named === pending) generation = named;
  }
  return {
    replicaId,
    disk,
    generation,
    epoch,
    unclean,
    blank,
    ...(bound && { bound }),
    ...(mark !== undefined && { mark }),
    ...(aheadOf && { aheadOf }),
    ...(changed !== undefined && { changed }),
    ...(report.blocked && { blocked: true }),
  };
}

/** The local replicas of these volumes, or of all, as other nodes should see them. */
export function ownReplicas(
  state: ReadonlyState,
  volumes: Iterable<string> = state.replicas.keys(),
): Record<string, ReplicaHealth> {
  const replicas: Record<string, ReplicaHealth> = {};
  for (const volume of volumes) {
    const report = state.replicas.get(volume);
    if (report !== undefined) replicas[volume] = replicaHealth(state, volume, report);
  }
  return replicas;
}

/**
 * The maximum characters of one failure reason, and of all reasons together, in a heartbeat. The
 * event log has the full text.
 */
export const MAX_REASON_LENGTH = 300;
const MAX_TOTAL_REASON_LENGTH = 4096;

/**
 * Returns this node's bans for the heartbeat, with their reasons truncated to fit into a datagram.
 */
export function statedFailures(state: ReadonlyState): Record<string, GroupFailure> {
  const stated: Record<string, GroupFailure> = {};
  let room: number = OUTPUT_LIMITS.characters;
  for (const [name, group] of state.groups) {
    const failure = statedFailure(state, group);
    if (failure === null) continue;
    const cause = failure.cause && { cause: shortened(state, failure.cause) };
    const latest = failure.latest && { latest: shortened(state, failure.latest) };
    const output = failure.output && causeLines(failure.output, room);
    room -= output?.join("").length ?? 0;
    const reason = shortened(state, failure.reason);
    stated[name] = { ...failure, reason, ...cause, ...latest, ...(output && { output }) };
  }
  return stated;
}

/**
 * Returns the missing prerequisites of idle groups for the heartbeat. Banned groups are omitted, so
 * that each group has at most one reason.
 */
export function statedUnready(state: ReadonlyState): Pick<Heartbeat, "unready" | "unreadyCauses"> {
  const stated = Object.entries(state.unready).flatMap(([name, reason]) => {
    const group = state.groups.get(name);
    return group?.phase === "idle" && group.failures.ban === null
      ? [[name, shortened(state, reason)]]
      : [];
  });
  return stated.length === 0
    ? {}
    : { unready: Object.fromEntries(stated), unreadyCauses: state.unreadyCauses };
}

/** Truncates a reason, so that a heartbeat has room for one about each group. */
export function shortened({ groups }: ReadonlyState, reason: string): string {
  const room = Math.min(MAX_REASON_LENGTH, Math.floor(MAX_TOTAL_REASON_LENGTH / groups.size));
  return reason.length <= room ? reason : `${reason.slice(0, room - 1)}…`;
}

/** Returns the group's ban from this node in the form that peers see, or null. */
export function statedFailure(state: ReadonlyState, group: ReadonlyGroup): GroupFailure | null {
  const { ban: failed, count: failures, servedFor } = group.failures;
  if (failed === null) return null;
  const { reason, cause, code, output, latest, retryAt, restsUntil = 0, lastTurn = 0 } = failed;
  const retryIn = Math.max(0, Math.ceil(Math.max(retryAt, restsUntil) - state.now));
  const isPublic = cause === undefined && [failed, latest ?? failed].every((it) => it.public);
  const stated = {
    reason,
    ...(cause && { cause }),
    ...(code && { code }),
    ...(output && { output }),
    ...(latest && { latest: latest.reason }),
    ...(isPublic && { public: true }),
    ...(retryAt < Infinity && { retryIn, servedFor, lastTurn }),
    count: failures,
  };
  if (failed.until === Infinity) {
    return isReleased(state, group) ? { ...stated, released: true } : stated;
  }
  return { ...stated, againIn: Math.max(0, Math.ceil(failed.until - state.now)) };
}

/**
 * Whether the group is idle and its volumes are Secondary, so that even a resource that failed to
 * stop cannot write to them.
 */
function isReleased(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const { phase, volumes, volumeSubset } = group;
  // A take for a resync followed such a release, and must not disqualify its own source.
  if (volumeSubset !== null && ["taken", "starting", "running"].includes(phase)) return true;
  return phase === "idle" &&
    volumes.every(({ name }) => state.replicas.get(name)?.role === "Secondary");
}

/**
 * Whether the agent is still within `initdead` of its start and has not yet heard from a node that
 * may be booting too.
 */
export function isBooting(state: ReadonlyState): boolean {
  return state.allHeardAt === null && state.now - state.startedAt < state.timing.initdead &&
    !missesOnlyStoppedNodes(state);
}

/** The input of the decision about one group. */
export function gatherFacts(state: ReadonlyState, group: ReadonlyGroup): OwnershipInput {
  return withNodes(state, group, gatherGroupFacts(state, group));
}

/**
 * Adds the facts about every node to `standing`. They are expensive to compute, and are not always
 * needed.
 */
export function withNodes(
  state: ReadonlyState,
  group: ReadonlyGroup,
  standing: GroupFacts,
): OwnershipInput {
  const standby = knownCluster(state)?.standby ?? [];
  const nodes = state.config.nodes.map(({ name }) => {
    const facts = nodeFacts(state, group, name, standby.includes(name));
    const conflict = conflictAt(state, name, group.config.name);
    return conflict === null ? facts : { ...facts, conflict };
  });
  // While this node serves the group, its record is the latest.
  const elsewhere = standing.serving ? [] : usesElsewhere(state, group);
  // V8 copies a spread object slowly if properties follow it.
  return Object.assign(standing, { nodes, usesElsewhere: elsewhere });
}

/** Gathers the part of the decision's input that does not depend on individual nodes. */
export function gatherGroupFacts(state: ReadonlyState, group: ReadonlyGroup): GroupFacts {
  const cluster = knownCluster(state);
  const record = knownGroup(state, group);
  const { now, self, timing } = state;
  const freeSince = record === null
    ? Math.max(state.registers.get(group.register)?.known?.at ?? now, state.allHeardAt ?? 0)
    : ownerLostSince(state, group, record);
  return {
    group: rankingConfig(state, group),
    volumes: group.volumes,
    self,
    record,
    quorum: hasQuorum(state),
    quorumFor: quorumFor(state),
    maintenance: cluster?.maintenance ?? false,
    decidesApart: decidesApart(state.config),
    serving: isServing(group),
    // Maintenance mode permits no other take, and the other replica cannot rejoin without one.
    adopts: group.phase === "idle" && isAdoptable(group) ||
      cluster?.maintenance === true && group.servesAsSoleReplica,
    part: group.isStoppedWithVolumes ? null : group.volumeSubset,
    bare: group.isStoppedWithVolumes,
    turnEndedFor: group.tenure?.turn?.endedFor,
    sole: isSole(state, group),
    confirmedOff: group.lease.confirmedOff,
    freeFor: freeSince === null ? null : now - freeSince,
    waitedFor: group.placement.waiting === null ? 0 : now - group.placement.waiting.since,
    booting: isBooting(state),
    initdeadPassed: now - state.startedAt >= timing.initdead,
    // Allow for the two consecutive rounds of votes that a take needs.
    delayPerRank: 2 * timing.keepalive + 2 * Math.min(slowestVote(state), timing.deadtime),
    rests: now - group.epochBeganAt < minimumStay(state),
    settleTime: timing.deadtime,
    pingSettle: state.config.cluster.pingSettle,
  };
}

/**
 * Returns the minimum milliseconds that a group stays after a take. With slow votes, a switchover
 * is a long outage and the better node may repeatedly lose its turn to this one, so the group must
 * run for longer than a switchover takes.
 */
function minimumStay(state: ReadonlyState): number {
  const { keepalive, deadtime } = state.timing;
  const slowest = slowestVote(state);
  return slowest < keepalive ? 0 : Math.min(8 * slowest, 6 * deadtime);
}

/**
 * Returns how long this node has had a quorum. It is Infinity for a node that decides alone, which
 * need not wait for others to reappear.
 */
function quorumFor(state: ReadonlyState): number {
  if (state.quorumSince === null) return 0;
  return decidesAlone(state) ? Infinity : state.now - state.quorumSince;
}

/**
 * Returns a peer's ban, unless the peer has not yet seen the last cleanup. Otherwise the first node
 * to learn of a cleanup would take the group.
 */
function failureOf({ heartbeat }: ReadonlyPeer, group: ReadonlyGroup): GroupFailure | null {
  const knows = heartbeat?.known[group.register]?.version ?? 0;
  return knows < group.failures.cleanedIn ? null : heartbeat?.failed[group.config.name] ?? null;
}

function nodeFacts(
  state: ReadonlyState,
  group: ReadonlyGroup,
  node: string,
  standby: boolean,
): NodeFacts {
  const { ping } = rankingConfig(state, group);
  if (node === state.self.node) {
    return {
      node,
      incarnation: state.self.incarnation,
      alive: true,
      phase: state.phase,
      aliveFor: Infinity,
      standby,
      calmFor: Infinity,
      failed: statedFailure(state, group),
      unfit: state.unfit ?? undefined,
      reaches: reachOf(ping, state.reach),
      rating: ratingOf(group.config, state.reach),
      betterFor: 0,
      powerRisk: powerRisk(state, node),
      network: networkFacts(state, group, node),
      sameConfig: true,
      oldFile: state.oldFile.includes(group.config.name),
      replicas: ownReplicas(state, group.volumes.map(({ name }) => name)),
    };
  }
  const peer = state.membership.peers.get(node)!;
  const alive = isAlive(peer);
  return {
    node,
    incarnation: peer.incarnation,
    alive,
    phase: peer.heartbeat?.phase ?? null,
    // An agent in a crash loop may never be silent for long enough to count as down.
    aliveFor: alive ? state.now - Math.max(peer.aliveSince, peer.formerHeard ?? -Infinity) : 0,
    standby,
    calmFor: heldFor(group.healthySince, node, state.now),
    failed: failureOf(peer, group),
    unfit: peer.heartbeat?.unfit,
    reaches: alive && peer.heartbeat ? reachOf(ping, peer.heartbeat.reach) : null,
    rating: peerRating(state, group, peer),
    betterFor: heldFor(group.betterSince, node, state.now),
    powerRisk: powerRisk(state, node),
    network: networkFacts(state, group, node),
    unready: Object.hasOwn(peer.heartbeat?.unready ?? {}, group.config.name),
    sameConfig: peer.heartbeat === null || peer.heartbeat.configHash === state.config.hash,
    oldFile: peer.heartbeat?.oldFile?.includes(group.config.name) ?? false,
    bystander: isBystander(state, peer),
    cutOff: alive && isCutOff(state, peer),
    lacksGroup: alive && lacksGroup(state, node, group),
    isHeardElsewhere: isHeardElsewhere(state, peer),
    joining: isJoining(state, node),
    replicas: peer.heartbeat?.replicas ?? {},
  };
}

/** Only with a node's layout can the voters keep its resources from starting in another group. */
function isBystander({ config }: ReadonlyState, { node, heartbeat }: ReadonlyPeer): boolean {
  if (heartbeat?.layout === undefined) return false;
  return heartbeat.oldFile !== undefined ||
    config.nodes.some((it) => it.name === node && it.witness);
}

/** A node that has just appeared has no quorum yet, and gets deadtime to find one. */
function isCutOff({ now, timing }: ReadonlyState, peer: ReadonlyPeer): boolean {
  return !isMutuallyReachable(peer, timing) ||
    peer.heartbeat?.cutOff === true && now - peer.aliveSince >= timing.deadtime;
}

function lacksGroup(state: ReadonlyState, node: string, { config }: ReadonlyGroup): boolean {
  const file = fileOf(state, node);
  return file !== null && !Object.hasOwn(file.layout, config.name);
}

/** The other nodes get a further deadtime to notice that a peer has died. */
function isHeardElsewhere({ membership, now, timing }: ReadonlyState, peer: ReadonlyPeer): boolean {
  return now - peer.answeredAt >= 2 * timing.deadtime &&
    membership.peers.values().some((other) =>
      isAlive(other) && Object.hasOwn(other.heartbeat?.network?.hears ?? {}, peer.node)
    );
}

/** Whether a configured node is not yet in the list of voters. */
export function isJoining(state: ReadonlyState, name: string): boolean {
  return knownCluster(state)?.voters.every(({ node }) => node !== name) ?? false;
}
