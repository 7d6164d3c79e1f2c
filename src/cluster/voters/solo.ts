/**
 * The node that decides alone in a two-node cluster with fencing: how it becomes `solo`, how it
 * returns the peer's vote, and how it hands its own vote to the peer at a planned shutdown.
 */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { requestRead } from "../register/attempts.ts";
import { acceptedCluster } from "../register/own_voter.ts";
import { isEraSuperseded } from "../register/era.ts";
import { otherVoter } from "../register/pair_quorum.ts";
import { isFree, needsRead, startChange, startRead } from "../register/proposer.ts";
import { majorityIn } from "../register/quorum.ts";
import {
  type ClusterState,
  isRetired,
  knownCluster,
  knownGroup,
  logEvent,
} from "../state/cluster_state.ts";
import { isServing } from "../state/group_state.ts";
import { isAlive, isMutuallyReachable, type ReadonlyPeer } from "../state/peer_state.ts";
import { decidesApart, needsMajority } from "../state/quorum_policy.ts";
import type { Change, Electorate, ReadonlyRegister } from "../state/register_state.ts";

/** A change of `solo` in the cluster's record. */
function soloChange(record: ClusterRecord, purpose: string, solo: string | undefined): Change {
  const { solo: _before, ...rest } = record;
  const value: ClusterRecord = {
    ...rest,
    version: record.version + 1,
    ...(solo === undefined ? {} : { solo }),
  };
  const draft = () => ({ proposal: { value }, mints: [] });
  return { purpose, baseVersion: record.version, draft };
}

function electorate(record: ClusterRecord, alone: string | null): Electorate {
  const voters = record.voters.filter(({ node }) => alone === null || node === alone);
  return { ...majorityIn(record), voters, needed: voters.length };
}

/**
 * Writes `solo` with the local vote and the peer's lent vote. This is safe because every chosen
 * value needed the local voter, so a value that only the peer holds was not chosen.
 */
export function becomeSolo(state: ClusterState, record: ClusterRecord, peer: ReadonlyPeer): void {
  const register = state.registers.get("cluster")!;
  if (!isFree(state, register) || needsRead(register)) return;
  // The peer may have completed the admission of a third voter. See `pair_growth.ts`.
  if (acceptedCluster(state.acceptor)!.voters.length > 2) return requestRead(register);
  const { node } = state.self;
  const text = `${node} is running the cluster alone until ${peer.node} rejoins`;
  logEvent(state, "warning", "solo", text, { version: record.version + 1 }, { node });
  startChange(state, register, electorate(record, node), soloChange(record, "solo", node));
}

/** Removes `solo` once the peer has returned, holds every register and grants the leases. */
export function endSolo(state: ClusterState, record: ClusterRecord, peer: ReadonlyPeer): void {
  const cluster = state.registers.get("cluster")!;
  const { now, timing } = state;
  const { heartbeat } = peer;
  if (record.solo !== state.self.node || !isFree(state, cluster) || needsRead(cluster)) return;
  if (!isMutuallyReachable(peer, timing) || heartbeat === null || heartbeat.phase === "stopping") {
    return;
  }
  if (now - peer.aliveSince < timing.deadtime / 2) return;
  const listed = record.voters.find(({ node }) => node === peer.node);
  if (listed?.voterId !== heartbeat.voterId) return;
  if (!shareRegisters(state, record, peer)) return;
  for (const group of state.groups.values()) {
    // Wait for the peer's grants, or the lease would be lost as soon as both votes are required.
    const grant = group.lease.votes.get(peer.node) ?? -Infinity;
    if (isServing(group) && now - grant > timing.lease / 2) return;
  }
  const text =
    `${peer.node} has caught up with the cluster state, so both votes are required again`;
  logEvent(state, "info", "solo-over", text, { version: record.version + 1 }, { node: peer.node });
  startChange(state, cluster, electorate(record, null), soloChange(record, "solo-over", undefined));
}

/**
 * Returns whether the peer's voter holds the newest record of every register. The peer reports only
 * the registers of the groups in its own file, so this node reads the others with both votes.
 */
function shareRegisters(state: ClusterState, record: ClusterRecord, peer: ReadonlyPeer): boolean {
  const { configHash, known } = peer.heartbeat!;
  const missing = [...state.registers.values()].filter((each) => !isShared(each, peer));
  for (const register of missing) {
    if (configHash === state.config.hash && !isRetired(state, register.name)) continue;
    const isUnknown = register.name !== "cluster" && known[register.name] === undefined;
    if (isUnknown && isFree(state, register)) startRead(state, register, electorate(record, null));
  }
  return missing.length === 0;
}

function isShared({ name, known, jointAt }: ReadonlyRegister, peer: ReadonlyPeer): boolean {
  if (known === null) return false;
  return (peer.heartbeat!.known[name]?.version ?? 0) >= (known.record?.version ?? 0) ||
    jointAt >= Math.max(known.at, peer.aliveSince);
}

/**
 * Prepares a two-node cluster for this node's planned shutdown, and returns true once that is done
 * or is impossible. In `fencing` mode, the peer is made `solo`, so that it continues without
 * fencing. In `survivor` mode, this node waits until the peer has taken the released groups.
 */
export function handOver(state: ClusterState): boolean {
  const { self, shutdown, timing, now } = state;
  if (needsMajority(state.config) || shutdown === null || isEraSuperseded(state)) return true;
  const record = knownCluster(state);
  const peer = record && otherVoter(state, record);
  if (record === null || peer === null || record.solo === peer.node) return true;
  if (!isAlive(peer) || peer.heartbeat?.phase === "stopping") return true;
  if (decidesApart(state.config)) {
    // While this node is reachable, the peer needs its vote to take a group.
    const released = [...state.groups.values()].some((group) =>
      knownGroup(state, group)?.owner === null
    );
    return !released || now - (shutdown.idleAt ?? now) >= timing.deadtime;
  }
  // The peer must first hold everything that was decided without it.
  if (record.solo === self.node || peer.heartbeat?.phase !== "running") return false;
  if (!shareRegisters(state, record, peer)) return false;
  const register = state.registers.get("cluster")!;
  if (isFree(state, register) && !needsRead(register)) {
    const text = `${self.node} is shutting down and hands its vote to ${peer.node}`;
    logEvent(state, "info", "hand-over", text, { version: record.version + 1 }, {
      node: peer.node,
    });
    const change = soloChange(record, "hand-over", peer.node);
    startChange(state, register, electorate(record, null), change);
  }
  return false;
}
