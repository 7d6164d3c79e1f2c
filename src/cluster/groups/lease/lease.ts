/**
 * The lease: the time until which this node may serve the addresses, processes and reads of a group
 * that it owns.
 *
 * The lease lasts 0.8 × deadtime from the **sending** of the newest heartbeat that a majority of
 * the voters granted, including the local voter. An accepted take counts as a grant, dated when the
 * ACCEPT was sent. A group needs no lease if all its volumes have the `sole` mark of the epoch,
 * because no other node could take over.
 *
 * A vote that states its window lasts 0.8 × that window. Only such votes **keep** resources running
 * after this agent process has exited.
 */
import { sameIncarnation } from "../../../protocol/ballot.ts";
import { WITHDRAWN } from "../../../protocol/events.ts";
import type { Heartbeat, Voter } from "../../../protocol/messages.ts";
import { grant } from "../../register/acceptor.ts";
import { countsForLease, ownVotersVersion } from "../../register/own_voter.ts";
import { leasesAlone, peerServes } from "../../register/pair_quorum.ts";
import { majorityOf, voteOf } from "../../register/quorum.ts";
import { HOLD, prepareWindow } from "../../register/windows.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  note,
  type ReadonlyState,
  requestHeartbeat,
  sendingTime,
} from "../../state/cluster_state.ts";
import { type Group, isServing, type ReadonlyGroup } from "../../state/group_state.ts";
import type { Peer } from "../../state/peer_state.ts";
import { decidesApart, fencesForQuorum, needsMajority } from "../../state/quorum_policy.ts";
import { isHeldBack } from "./conflicts.ts";
import { isSuperseded } from "./superseded.ts";

/** Groups and epochs to ask the lease for in the next heartbeat. */
export function leaseAsks(state: ReadonlyState): Record<string, number> {
  const asks: Record<string, number> = {};
  for (const group of state.groups.values()) {
    const wants = isServing(group) && state.now >= group.lease.yieldUntil &&
      !isHopeless(state, group);
    if (wants) asks[group.config.name] = group.epoch;
  }
  return asks;
}

/**
 * Whether an owner has had no lease for deadtime and has no quorum. The minority that still grants
 * its heartbeats would refuse every take, and another node may need those votes for its majority.
 */
function isHopeless(state: ReadonlyState, { lease: { frozenSince } }: ReadonlyGroup): boolean {
  return needsMajority(state.config) && state.quorumSince === null &&
    frozenSince !== null && state.now - frozenSince >= state.timing.deadtime;
}

/** What the next heartbeat asks for beyond the lease. */
export function askedHold({ restart }: ReadonlyState): Pick<Heartbeat, "hold"> {
  return restart === null ? {} : { hold: HOLD };
}

/** The own vote for what the own heartbeat asks; it passes the own voter as any other's does. */
export function voteForOwn(state: ClusterState, asks: Heartbeat["asks"], seq: number): void {
  const version = ownVotersVersion(state);
  for (const [name, epoch] of Object.entries(asks)) {
    const window = prepareWindow(state, askedHold(state).hold);
    if (!grant(state, name, state.self, epoch, seq, window)) continue;
    addVote(state, state.groups.get(name)!, state.self.node, state.now, version, window);
  }
}

/** Takes the grants that a peer states, to this node and to others. */
export function handleGrants(state: ClusterState, peer: Peer, heartbeat: Heartbeat): void {
  const voters = knownCluster(state)?.voters;
  if (!voters || !voteOf(voters, peer.node, heartbeat.voterId)) return;
  for (const [name, given] of Object.entries(heartbeat.grants)) {
    const group = state.groups.get(name);
    if (!group) continue;
    const { epoch, seq } = given;
    const seen = group.lease.seenGrants.get(peer.node)?.grant;
    if (!seen || !sameIncarnation(seen, given) || seen.epoch !== epoch || seen.seq < seq) {
      group.lease.seenGrants.set(peer.node, { grant: given, at: state.now });
    }
    if (!sameIncarnation(given, state.self) || epoch !== group.epoch || !isServing(group)) continue;
    const sent = sendingTime(state, seq);
    if (sent === null) continue;
    addVote(state, group, peer.node, sent, heartbeat.votersVersion ?? 0, given.window);
  }
}

/**
 * Counts a grant dated `sent` for the present epoch of a group; later, if the voter holds newer voters
 * than are known here.
 */
export function addVote(
  state: ClusterState,
  group: Group,
  voter: string,
  sent: number,
  votersVersion: number,
  window?: number,
): void {
  if (countsForLease(state, votersVersion)) {
    group.lease.votes.set(voter, Math.max(group.lease.votes.get(voter) ?? -Infinity, sent));
    if (window === undefined) return;
    const until = sent + window * state.timing.lease / state.timing.deadtime;
    group.lease.keeps.set(voter, Math.max(group.lease.keeps.get(voter) ?? 0, until));
  } else group.lease.earlyVotes.set(voter, { sent, votersVersion });
}

/** The voters of some early votes may be known by now. */
function countEarlyVotes(state: ClusterState, group: Group): void {
  for (const [voter, { sent, votersVersion }] of group.lease.earlyVotes) {
    if (!countsForLease(state, votersVersion)) continue;
    group.lease.earlyVotes.delete(voter);
    addVote(state, group, voter, sent, votersVersion);
  }
}

/** No grant so far counts any more. */
export function clearVotes(group: Group): void {
  group.lease.votes.clear();
  group.lease.keeps.clear();
  group.lease.earlyVotes.clear();
}

/** The newest time that a majority of voters has reached; null: no majority has. */
export function majorityTime(
  voters: readonly Voter[],
  times: (node: string) => number | undefined,
): number | null {
  // Newest first, by insertion: there are few, and this is asked at every event.
  const known: number[] = [];
  for (const { node } of voters) {
    const time = times(node);
    if (time === undefined) continue;
    let at = known.length;
    while (at > 0 && known[at - 1]! < time) {
      known[at] = known[at - 1]!;
      at--;
    }
    known[at] = time;
  }
  return known[majorityOf(voters.length) - 1] ?? null;
}

/** Whether every volume of the group bears the mark of this epoch, and nothing is about to end it. */
export function isSole(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return group.volumes.length > 0 && group.epoch > 0 &&
    !group.memberRequests.some(({ kind }) => kind === "grow") &&
    group.volumes.every(({ name }) => state.replicas.get(name)?.sole === group.epoch);
}

/** In `survivor` mode a sole member may have a rival that is one, too. */
function isDoubled(state: ReadonlyState, group: ReadonlyGroup): boolean {
  if (!decidesApart(state.config)) return false;
  // Under the mark no read can end while the peer is away: it gets the time to be heard, as after a start.
  const mayEnd = !group.servesAsSoleReplica || state.now < state.acceptor.restartedUntil;
  return group.lease.awaitingRead && mayEnd || peerServes(state, group);
}

/** Whether another node may serve, so that not even a volume under its `sole` mark goes on. */
function isWithdrawn(state: ReadonlyState, group: ReadonlyGroup, until: number): boolean {
  // What is being stopped by force stays as it was.
  if (!isServing(group)) return group.lease.withdrawn;
  if (until > state.now) return false;
  return isSuperseded(state, group) || isHeldBack(state, group) ||
    peerServes(state, group);
}

/** Until when the group may be served now. 0: not at all. */
function heldUntil(state: ReadonlyState, group: ReadonlyGroup): number {
  if (!isServing(group) || isSuperseded(state, group) || isHeldBack(state, group)) return 0;
  if (isSole(state, group) && !isDoubled(state, group)) return Infinity;
  const voters = knownCluster(state)?.voters;
  const fencesPeer = state.fencing.pending !== null && fencesForQuorum(state.config);
  if (!voters || group.lease.awaitingRead || group.servesAsSoleReplica || fencesPeer) return 0;
  const base = leasesAlone(state, group)
    ? group.lease.votes.get(state.self.node) ?? null
    : majorityTime(voters, (node) => group.lease.votes.get(node));
  return base === null ? 0 : Math.max(base + state.timing.lease, keptByVotes(state, group));
}

/** Until when a majority has stated that nobody takes the group from this node; 0: none has. */
function keptByVotes(state: ReadonlyState, group: ReadonlyGroup): number {
  return majorityTime(knownCluster(state)?.voters ?? [], (node) => group.lease.keeps.get(node)) ??
    0;
}

/** How much of a lease outlives this run. A survivor's own word does not: its peer may have said the same. */
function keptOf(state: ReadonlyState, group: ReadonlyGroup, until: number): number {
  if (until === 0) return 0;
  const needsNobody = until === Infinity || leasesAlone(state, group);
  return needsNobody && !decidesApart(state.config) ? until : keptByVotes(state, group);
}

/** Whether the lease holds now. */
export function holdsLease(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return heldUntil(state, group) > state.now;
}

/** Computes the lease and says what changed: its end, its loss, its return. */
export function updateLease(state: ClusterState, group: Group): void {
  if (group.lease.earlyVotes.size > 0) countEarlyVotes(state, group);
  const until = heldUntil(state, group);
  const kept = keptOf(state, group, until);
  const withdrawn = isWithdrawn(state, group, until);
  if (
    until !== group.lease.until || kept !== group.lease.keptUntil ||
    withdrawn !== group.lease.withdrawn
  ) {
    group.lease.withdrawn = withdrawn;
    sayLease(state, group, until, kept);
  }
  if (!isServing(group)) {
    group.lease.frozenSince = null;
    return;
  }
  const { name } = group.config;
  if (until > state.now) {
    if (group.lease.frozenSince === null) return;
    const known = { epoch: group.epoch, frozenForMs: state.now - group.lease.frozenSince };
    group.lease.frozenSince = null;
    requestHeartbeat(state);
    if (group.phase === "taken") return;
    const text =
      `Group ${name} has resumed on ${state.self.node}: the lease was renewed and no failover ` +
      "took place";
    note(state, "info", "lease-back", text, known, { group: name });
    emit(state, { type: "resume", group: name });
  } else if (group.lease.frozenSince === null) {
    group.lease.frozenSince = state.now;
    if (group.phase === "taken") return;
    const why = isSuperseded(state, group)
      ? "another node has taken over"
      : "a majority of the voters did not renew its lease in time";
    const text =
      `Group ${name} is suspended on ${state.self.node} because ${why}. Its virtual IP ` +
      "addresses are removed and its I/O is frozen";
    const known = { epoch: group.epoch, ...voteAges(state, group) };
    note(state, "warning", "lease-lost", text, known, { group: name });
    emit(state, { type: "suspend", group: name });
  }
}

function sayLease(state: ClusterState, group: Group, until: number, kept: number): void {
  group.lease.until = until;
  group.lease.keptUntil = kept;
  const { config: { name }, epoch, lease: { withdrawn } } = group;
  const forVolumes = withdrawn ? WITHDRAWN : until;
  emit(state, { type: "lease", group: name, epoch, until, kept, forVolumes });
}

/** Milliseconds since the newest granted heartbeat, by voter; -1: none. */
function voteAges(state: ReadonlyState, group: ReadonlyGroup): Record<string, number> {
  const ages: Record<string, number> = {};
  for (const { node } of knownCluster(state)?.voters ?? []) {
    const vote = group.lease.votes.get(node);
    ages[`grantAgeMs:${node}`] = vote === undefined ? -1 : state.now - vote;
  }
  return ages;
}

/** Another node has the group: while it is being stopped here, no `sole` mark lets a write through. */
export function withdrawLease(state: ClusterState, group: Group): void {
  if (group.lease.withdrawn || !isServing(group)) return;
  group.lease.withdrawn = true;
  sayLease(state, group, 0, 0);
}

/** The lease ends with this life of the group. */
export function dropLease(state: ClusterState, group: Group): void {
  clearVotes(group);
  group.lease.frozenSince = null;
  if (group.lease.until !== 0) sayLease(state, group, 0, 0);
}
