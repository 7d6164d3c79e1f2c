/**
 * The lease: the time until which this node may serve the addresses, processes and reads of a group
 * that it owns.
 *
 * **The problem.** The other nodes cannot tell a dead owner from one that is cut off or paused, and
 * they cannot tell it to stop. The owner must therefore stop by itself before any other node can
 * start. The clocks of the nodes are not synchronized, so only durations can be compared.
 *
 * **The solution.** Each heartbeat of the owner asks for a grant. A voter that grants it opens a
 * *window* of `deadtime`, in which it refuses to give the group to another node
 * (`register/windows.ts`). The lease lasts 0.8 × `deadtime` from the **sending** of the newest
 * heartbeat that a majority has granted. The local voter counts like any other. An accepted take
 * counts as a grant, dated when the ACCEPT was sent.
 *
 * **An example** with the voters a, b and w, and a `deadtime` of 3 s.
 * 1. At 10.0 s, the owner a sends a heartbeat. Its own voter grants it. The copy for b is lost.
 * 2. At 10.1 s, w receives the heartbeat and grants it. Its window ends at 13.1 s.
 * 3. The grant reaches a, whose lease now ends at 10.0 + 2.4 = 12.4 s. Then a is cut off.
 * 4. At 12.4 s, a suspends the group: it removes the addresses and freezes the I/O.
 * 5. Node b needs the vote of w for a take, and w refuses it until 13.1 s.
 *
 * **Invariants.**
 * - A window opens after the heartbeat was sent, and is longer than the lease. It therefore ends
 *   later, however long the messages take. The remaining fifth is the margin for the suspension and
 *   for clocks that run at different rates.
 * - Every majority for a take includes a voter of the majority that granted the lease.
 * - A voter that has restarted has forgotten its windows, so it refuses takes by other nodes for
 *   the length of the longest one.
 * - A group needs no lease if all its volumes have the `sole` mark of the epoch, because no other
 *   node could take over.
 * - `keptUntil` never exceeds `until`. It is the part of the lease for which resources may keep
 *   running after this agent process has exited. Only grants that state their window count for it,
 *   unless the lease needs no other voter. Such a window is longer before a restart in place.
 *
 * A two-node cluster has further rules, in `register/pair_quorum.ts`.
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
  leaseWithin,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
  sendingTime,
} from "../../state/cluster_state.ts";
import { type Group, isServing, type ReadonlyGroup } from "../../state/group_state.ts";
import type { Peer } from "../../state/peer_state.ts";
import { decidesApart, fencesForQuorum, needsMajority } from "../../state/quorum_policy.ts";
import { isHeldBack } from "./conflicts.ts";
import { isSuperseded } from "./superseded.ts";

/** Returns the epoch of each group for which the next heartbeat requests a lease. */
export function leaseRequests(state: ReadonlyState): Record<string, number> {
  const asks: Record<string, number> = {};
  for (const group of state.groups.values()) {
    const { epoch, until } = group.lease.yielded;
    const yields = epoch === group.epoch && state.now < until;
    const wants = isServing(group) && !yields && !isHopeless(state, group);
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

/**
 * Returns the heartbeat's `hold` field, which requests a longer window before a restart in place.
 */
export function askedHold({ restart }: ReadonlyState): Pick<Heartbeat, "hold"> {
  return restart === null ? {} : { hold: HOLD };
}

/**
 * Submits this node's lease requests to the local voter, which applies the same checks as for a
 * peer.
 */
export function voteForOwn(state: ClusterState, asks: Heartbeat["asks"], seq: number): void {
  const version = ownVotersVersion(state);
  for (const [name, epoch] of Object.entries(asks)) {
    const window = prepareWindow(state, askedHold(state).hold);
    if (!grant(state, name, state.self, epoch, seq, window)) continue;
    addVote(state, state.groups.get(name)!, state.self.node, state.now, version, window);
  }
}

/** Records the grants in a peer's heartbeat, and counts those for this node towards its leases. */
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
 * Counts a grant for the request sent at time `sent`. If the voter has a newer voter list than this
 * node knows, the grant is deferred.
 */
export function addVote(
  state: ClusterState,
  group: Group,
  voter: string,
  sent: number,
  votersVersion: number,
  window?: number,
): void {
  const { deadtime } = state.config.cluster;
  // The guard, the watchdog and the lifetime of addresses all rely on the configured deadtime.
  if (window !== undefined && window < deadtime) return;
  const end = sent + leaseWithin(deadtime);
  if (countsForLease(state, votersVersion)) {
    countVote(group, voter, sent, end);
    if (window === undefined) return;
    const until = sent + leaseWithin(window);
    group.lease.keeps.set(voter, Math.max(group.lease.keeps.get(voter) ?? 0, until));
  } else group.lease.earlyVotes.set(voter, { sent, end, votersVersion });
}

function countVote({ lease }: Group, voter: string, sent: number, end: number): void {
  lease.votes.set(voter, Math.max(lease.votes.get(voter) ?? -Infinity, sent));
  lease.ends.set(voter, Math.max(lease.ends.get(voter) ?? -Infinity, end));
}

/**
 * Whether a voter's ACCEPTED, which states no window, has opened one of the configured `deadtime`.
 * A voter does not shorten its windows within `deadtime` of hearing this node.
 */
export function hasSameDeadtime(state: ReadonlyState, voter: string): boolean {
  const { now, self, timing, config: { cluster: { deadtime } } } = state;
  if (now - state.timesDifferedAt < timing.deadtime) return false;
  if (voter === self.node) return true;
  const heartbeat = state.membership.peers.get(voter)?.heartbeat;
  const heardAt = sendingTime(state, heartbeat?.heard[self.node]?.seq ?? 0);
  return heartbeat?.deadtime === deadtime && heardAt !== null && now - heardAt < timing.lease;
}

/** Counts the deferred grants whose voter list has since become known. */
function countEarlyVotes(state: ClusterState, group: Group): void {
  for (const [voter, { sent, end, votersVersion }] of group.lease.earlyVotes) {
    if (!countsForLease(state, votersVersion)) continue;
    group.lease.earlyVotes.delete(voter);
    countVote(group, voter, sent, end);
  }
}

/** Discards all grants that the group has received. */
export function clearVotes(group: Group): void {
  group.lease.votes.clear();
  group.lease.ends.clear();
  group.lease.keeps.clear();
  group.lease.earlyVotes.clear();
}

/**
 * Returns the latest time that a majority of the voters has reached, or null if no majority has a
 * time.
 */
export function majorityTime(
  voters: readonly Voter[],
  times: (node: string) => number | undefined,
): number | null {
  // Sort in descending order by insertion, which is fast for a few voters. This runs on every
  // event.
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

/** Whether every volume of the group has the `sole` mark of this epoch, and no GROW is pending. */
export function isSole(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return group.volumes.length > 0 && group.epoch > 0 &&
    !group.memberRequests.some(({ kind }) => kind === "grow") &&
    group.volumes.every(({ name }) => state.replicas.get(name)?.sole === group.epoch);
}

/**
 * Whether the peer may also be serving the group as a sole owner, which is possible only in
 * `survivor` mode.
 */
function peerMayBeSole(state: ReadonlyState, group: ReadonlyGroup): boolean {
  if (!decidesApart(state.config)) return false;
  // A node that started without a quorum cannot complete a read while its peer is down. It waits
  // for the peer only as long as after a restart.
  const mayEnd = !group.servesAsSoleReplica || state.now < state.acceptor.restartedUntil;
  return group.lease.awaitingRead && mayEnd || peerServes(state, group);
}

/** Whether another node may be serving, so that even a volume with the `sole` mark must freeze. */
function isWithdrawn(state: ReadonlyState, group: ReadonlyGroup, until: number): boolean {
  // Keep the previous value while the group is being stopped by force.
  if (!isServing(group)) return group.lease.withdrawn;
  if (until > state.now) return false;
  return isSuperseded(state, group) || isHeldBack(state, group) ||
    peerServes(state, group);
}

/** Returns the time until which this node may serve the group, or 0 if it may not. */
function heldUntil(state: ReadonlyState, group: ReadonlyGroup): number {
  if (!isServing(group) || isSuperseded(state, group) || isHeldBack(state, group)) return 0;
  if (isSole(state, group) && !peerMayBeSole(state, group)) return Infinity;
  const voters = knownCluster(state)?.voters;
  const fencesPeer = state.fencing.pending !== null && fencesForQuorum(state.config);
  if (!voters || group.lease.awaitingRead || group.servesAsSoleReplica || fencesPeer) return 0;
  const end = leasesAlone(state, group)
    ? group.lease.ends.get(state.self.node) ?? null
    : majorityTime(voters, (node) => group.lease.ends.get(node));
  return end === null ? 0 : Math.max(end, keptByVotes(state, group));
}

/**
 * Returns the end of the lease according to a majority of grants that report their window, or 0
 * without such a majority.
 */
function keptByVotes(state: ReadonlyState, group: ReadonlyGroup): number {
  return majorityTime(knownCluster(state)?.voters ?? [], (node) => group.lease.keeps.get(node)) ??
    0;
}

/**
 * Returns how far the lease remains valid if this agent exits. In `survivor` mode the local vote is
 * not enough, because the peer may also have granted itself a lease.
 */
function keptOf(state: ReadonlyState, group: ReadonlyGroup, until: number): number {
  if (until === 0) return 0;
  const needsNobody = until === Infinity || leasesAlone(state, group);
  return needsNobody && !decidesApart(state.config) ? until : keptByVotes(state, group);
}

/** Whether this node currently has a valid lease for the group. */
export function holdsLease(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return heldUntil(state, group) > state.now;
}

/**
 * Recomputes the lease. Emits its new end, and suspends or resumes the group if the lease was lost
 * or has returned.
 */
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
    emitLease(state, group, until, kept);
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
    logEvent(state, "info", "lease-back", text, known, { group: name });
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
    logEvent(state, "warning", "lease-lost", text, known, { group: name });
    emit(state, { type: "suspend", group: name });
  }
}

function emitLease(state: ClusterState, group: Group, until: number, kept: number): void {
  group.lease.until = until;
  group.lease.keptUntil = kept;
  const { config: { name }, epoch, lease: { withdrawn } } = group;
  const forVolumes = withdrawn ? WITHDRAWN : until;
  emit(state, { type: "lease", group: name, epoch, until, kept, forVolumes });
}

/**
 * Returns the age in milliseconds of each voter's newest grant, or -1 if it gave none, for the
 * event log.
 */
function voteAges(state: ReadonlyState, group: ReadonlyGroup): Record<string, number> {
  const ages: Record<string, number> = {};
  for (const { node } of knownCluster(state)?.voters ?? []) {
    const vote = group.lease.votes.get(node);
    ages[`grantAgeMs:${node}`] = vote === undefined ? -1 : state.now - vote;
  }
  return ages;
}

/**
 * Freezes all I/O, even under the `sole` mark, while a group that another node has taken is being
 * stopped.
 */
export function withdrawLease(state: ClusterState, group: Group): void {
  if (group.lease.withdrawn || !isServing(group)) return;
  group.lease.withdrawn = true;
  emitLease(state, group, 0, 0);
}

/** Ends the lease, because this node no longer serves the group. */
export function dropLease(state: ClusterState, group: Group): void {
  clearVotes(group);
  group.lease.frozenSince = null;
  if (group.lease.until !== 0) emitLease(state, group, 0, 0);
}
