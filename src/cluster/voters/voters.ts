/**
 * Automatic operations on the cluster's register: reads, the first record, and the leader's changes
 * (see `voter_change.ts`).
 *
 * The record defines the voters; the configuration only proposes the initial ones. The first record
 * requires every configured voter to be reachable once. A voter that lost its state returns with a
 * new ID, and has no vote until a majority of the others has put that ID into the record. Copying
 * the state would not be enough, because other proposers may still rely on promises that the voter
 * has forgotten.
 */
import { createHash } from "node:crypto";
import type { ClusterRecord } from "../../protocol/messages.ts";
import { raiseBallot, requestRead, requestWriteBack } from "../register/attempts.ts";
import { hasCaughtUp, isFilled } from "../register/blank_voters.ts";
import {
  allConfiguredVoters,
  canReach,
  electorateFor,
  isHeard,
  isMyTurn,
  reportedVoterId,
} from "../register/electorate.ts";
import {
  acceptedCluster,
  countsForLease,
  isListed,
  ownVotersVersion,
} from "../register/own_voter.ts";
import { isFree, needsRead, startChange, startRead } from "../register/proposer.ts";
import { hasQuorum, voteOf } from "../register/quorum.ts";
import { isGrownPair } from "../register/voter_swap.ts";
import {
  type ClusterState,
  knownCluster,
  logEvent,
  type ReadonlyState,
  sendTo,
} from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { needsMajority } from "../state/quorum_policy.ts";
import type { Change, ReadonlyRegister, Register } from "../state/register_state.ts";
import { raiseProtocol } from "./protocol_upgrade.ts";
import { rememberFilled } from "./restored_voters.ts";
import { changeOfVoters } from "./voter_change.ts";

/** The amount by which `repairLaggard` raises the ballot number above the highest known one. */
const REPAIR_LEAP = 1000;

/** Starts a read of the register if one is needed and enough voters are reachable. */
export function driveRead(state: ClusterState, register: Register): void {
  if (isBlankVoter(state, register) || mayBeUnknownToVoter(state, register)) {
    requestWriteBack(register);
  }
  if (!needsRead(register) || !isFree(state, register)) return;
  const electorate = electorateFor(state, register.name);
  // A voter that has just returned may answer before its heartbeats show that it receives again.
  if (!electorate || !canReach(state, electorate, isHeard)) return;
  if (electorate.votersVersion === 0 && (!isMyTurn(state) || isEstablished(state))) return;
  if (register.name === "cluster" && register.failures > 0) repeatOwnList(state);
  startRead(state, register, electorate);
}

/**
 * Whether a peer has moved beyond the first record, and so refuses the reads of a node that has not
 * joined. Such reads would only make the local voter promise ballots that obstruct its admission.
 */
function isEstablished({ membership: { peers } }: ReadonlyState): boolean {
  return peers.values().some(({ heartbeat }) => (heartbeat?.known["cluster"]?.version ?? 0) > 1);
}

/**
 * Repeats the ACCEPT of the own record to its voters that hold an older list. A new voter promises
 * nothing before it has the record, and without its promise the record may never be written again.
 * This is only a duplicate of a message, except for a swap or in a pair, where it may have been withheld.
 */
function repeatOwnList(state: ClusterState): void {
  const record = acceptedCluster(state.acceptor);
  if (record === null || record.votersVersion === 1 || mayBeWithheld(state, record)) return;
  const { ballot, proposal } = state.acceptor.accepted.get("cluster")!;
  const { voters, votersVersion, era } = record;
  const under = era === undefined ? { votersVersion } : { votersVersion, era };
  for (const { node, voterId } of voters) {
    const heartbeat = state.membership.peers.get(node)?.heartbeat;
    if (heartbeat?.voterId !== voterId || (heartbeat.votersVersion ?? 0) >= votersVersion) continue;
    sendTo(state, node, { type: "ACCEPT", register: "cluster", ...under, ballot, proposal });
  }
}

/**
 * A pair's third voter may receive its record once no node can decide alone: both have accepted the
 * record, or this node has accepted it and has fenced the other.
 */
function mayBeWithheld(state: ReadonlyState, record: ClusterRecord): boolean {
  if (isGrownPair(record)) {
    if (needsMajority(state.config) && isHeldByFormer(state, record)) return false;
    return !state.fencing.lent && knownCluster(state)?.votersVersion !== record.votersVersion;
  }
  return record.former !== undefined || !needsMajority(state.config);
}

/** Whether the other former voter reports this list too, even if it can no longer answer. */
function isHeldByFormer({ self, membership }: ReadonlyState, record: ClusterRecord): boolean {
  return record.former!.filter(({ node }) => node !== self.node).every(({ node }) => {
    const peer = membership.peers.get(node);
    const { votersVersion, era } = peer && isAlive(peer) && peer.heartbeat || {};
    return votersVersion === record.votersVersion && era === record.era;
  });
}

/**
 * Whether the local voter was newly admitted and does not hold this register's record yet. Until it
 * does, it adds nothing to a quorum, and the loss of one more voter would block the register
 * permanently.
 */
function isBlankVoter(state: ReadonlyState, register: ReadonlyRegister): boolean {
  return (register.known?.record ?? null) !== null &&
    !state.acceptor.accepted.has(register.name) && isListed(state) &&
    state.now - register.confirmedAt >= state.timing.deadtime;
}

/**
 * Whether this node proposes the automatic changes of the cluster record. The leader is the first
 * voter in the configuration file that knows the newest record, preferring those that run the
 * pushed configuration. The record is required because a node that missed more than one change of
 * the voters cannot even read it.
 */
function isLeader(state: ReadonlyState, record: ClusterRecord, knownAt: number): boolean {
  if (!isListed(state)) return false;
  // The others get time to learn a new record, or its proposer would lead for a moment each time.
  const isNews = state.now - knownAt < state.timing.warntime;
  let first: string | null = null;
  for (const { name } of state.config.nodes) {
    const isSelf = name === state.self.node;
    const heartbeat = state.membership.peers.get(name)?.heartbeat;
    if (!isSelf) {
      const known = heartbeat?.known["cluster"]?.version ?? 0;
      if (known < record.version && !isNews) continue;
      if (!voteOf(record.voters, name, reportedVoterId(state, name) ?? "")) continue;
    }
    const runs = isSelf ? state.pushed.hash : heartbeat!.configHash;
    if (record.config === undefined || runs === record.config) return isSelf;
    first ??= name;
  }
  return first === state.self.node;
}

/** Makes the first record, changes the voters, and brings the record to nodes that lack it. */
export function driveVoters(state: ClusterState): void {
  const register = state.registers.get("cluster")!;
  readAhead(state, register);
  driveRead(state, register);
  if (needsRead(register) || !isFree(state, register)) return;
  const record = knownCluster(state);
  if (record === null) return makeFirstRecord(state, register);
  if (record.votersVersion > 1 && !isFilled(state) && hasCaughtUp(state, record)) {
    rememberFilled(state, record);
  }
  const knownAt = register.known!.at;
  if (!isLeader(state, record, knownAt)) return;
  const change = hasQuorum(state) &&
    (changeOfVoters(state, record, knownAt) ?? raiseProtocol(state, record));
  if (change) startChange(state, register, electorateFor(state, "cluster")!, change);
  else repairLaggard(state, register, record);
}

/**
 * Requests a read if the local voter has accepted a newer voter list than the known one. No lease
 * is renewed until it is clear which list applies. Any other newer record is read if its proposer is
 * down, because no other node may know that it was chosen.
 */
function readAhead(state: ClusterState, register: Register): void {
  const { now, timing, voters } = state;
  const accepted = state.acceptor.accepted.get("cluster");
  const proposer = accepted && state.membership.peers.get(accepted.ballot.node);
  const isOrphaned = needsMajority(state.config) && proposer?.liveness === "dead" &&
    accepted!.proposal.value.version > (register.known?.record?.version ?? Infinity);
  const isAhead = isOrphaned ||
    register.known !== null && !countsForLease(state, ownVotersVersion(state));
  voters.aheadSince = isAhead ? voters.aheadSince ?? now : null;
  if (voters.aheadSince === null || now - voters.aheadSince < timing.deadtime / 4) return;
  requestRead(register);
}

function makeFirstRecord(state: ClusterState, register: Register): void {
  const electorate = allConfiguredVoters(state);
  if (!electorate || !isMyTurn(state)) return;
  const { voters } = electorate;
  const lineage = createHash("sha256")
    .update(JSON.stringify([state.config.cluster.name, voters])).digest("hex").slice(0, 16);
  const value: ClusterRecord = {
    version: 1,
    voters,
    votersVersion: 1,
    lineage,
    standby: [],
    maintenance: false,
  };
  const change: Change = {
    purpose: "first-record",
    baseVersion: 0,
    draft: () => ({ proposal: { value }, mints: [] }),
  };
  const text = "All configured nodes are online: creating the initial cluster state";
  logEvent(state, "info", "first-record", text, { voters: voters.length, lineage });
  startChange(state, register, electorate, change);
}

/**
 * Whether the owner of a group must give its record to a new voter. The leader omits that if its
 * change has ended in doubt, and the voter itself fetches only the groups of its own file.
 */
function mayBeUnknownToVoter(state: ReadonlyState, register: ReadonlyRegister): boolean {
  const { known } = register;
  const cluster = state.registers.get("cluster")!.known;
  if (known === null || cluster === null || register.confirmedAt >= cluster.at) return false;
  const { record } = known;
  const isOwner = record !== null && "owner" in record && record.owner?.node === state.self.node;
  if (!isOwner || !isFree(state, register)) return false;
  const held = state.acceptor.accepted.size - 1;
  return [...state.membership.peers.values()].some((peer) =>
    isAlive(peer) && peer.heartbeat !== null && peer.heartbeat.configHash !== state.config.hash &&
    peer.heartbeat.votersVersion === ownVotersVersion(state) && peer.heartbeat.holds < held
  );
}

/**
 * Writes the cluster record back if a live node keeps reporting an older version, which means that
 * it cannot read the record itself.
 */
function repairLaggard(state: ClusterState, register: Register, { version }: ClusterRecord): void {
  const { now, timing, voters } = state;
  const lags = [...state.membership.peers.values()].some((peer) =>
    isAlive(peer) && peer.heartbeat !== null &&
    (peer.heartbeat.known["cluster"]?.version ?? 0) < version &&
    // An agent that has just restarted is about to read the record, and may have a group to adopt.
    now - Math.max(peer.aliveSince, peer.formerHeard ?? 0, register.known!.at) >=
      2 * timing.deadtime
  );
  if (!lags || now - voters.repairedAt < 4 * timing.deadtime) return;
  voters.repairedAt = now;
  // That node's own voter may have promised much higher ballots, for reads that all others refused
  // because of their outdated voter list.
  raiseBallot(register, register.maxN + REPAIR_LEAP);
  requestWriteBack(register);
}
