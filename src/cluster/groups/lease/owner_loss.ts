/** Estimates when the lease of a group's recorded owner has expired. */
import { sameIncarnation } from "../../../protocol/ballot.ts";
import type { GroupRecord, NodeIncarnation } from "../../../protocol/messages.ts";
import { newerSince } from "../../register/learner.ts";
import {
  type ClusterState,
  knownCluster,
  knownGroup,
  type ReadonlyState,
} from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../../state/group_state.ts";
import type { ReadonlyPeer } from "../../state/peer_state.ts";
import { majorityTime } from "./lease.ts";

/** Stores when a restarted owner was last heard, so that a crash loop cannot postpone the failover. */
export function rememberEndedOwner(state: ClusterState, group: Group): void {
  const owner = knownGroup(state, group)?.owner;
  const peer = owner && state.membership.peers.get(owner.node);
  if (!peer || peer.lastHeard === null || peer.incarnation <= owner.incarnation) return;
  group.lease.endedRun = { run: owner, at: endedAt(state, group, owner, peer) };
}

function endedAt(
  state: ReadonlyState,
  group: ReadonlyGroup,
  owner: NodeIncarnation,
  peer: ReadonlyPeer,
): number {
  if (sameIncarnation(group.lease.endedRun?.run, owner)) return group.lease.endedRun!.at;
  return peer.formerHeard ?? state.startedAt;
}

/**
 * Estimates since when the recorded owner has had no lease, or returns null if it may still have
 * one. This only determines when to propose a take, because each voter makes its own check.
 */
export function ownerLostSince(
  state: ReadonlyState,
  group: ReadonlyGroup,
  record: GroupRecord,
): number | null {
  const { owner } = record;
  const { now, startedAt } = state;
  if (owner === null) return state.registers.get(group.register)?.known?.at ?? now;
  if (owner.node === state.self.node) return startedAt;
  const lost = ownerLostAt(state, group, record);
  return lost <= now ? lost : null;
}

/**
 * Estimates when the lease of a remote owner expires, assuming that no further heartbeat arrives.
 */
export function ownerLostAt(
  state: ReadonlyState,
  group: ReadonlyGroup,
  record: GroupRecord,
): number {
  const owner = record.owner!;
  const { deadtime } = state.timing;
  const learned = state.registers.get(group.register)?.known?.at ?? state.now;
  const known = Math.max(state.startedAt, learned);
  const peer = state.membership.peers.get(owner.node);
  if (peer === undefined || peer.lastHeard === null) return state.startedAt + deadtime;
  if (peer.incarnation > owner.incarnation) {
    return endedAt(state, group, owner, peer) + deadtime;
  }
  if (peer.liveness === "dead") return peer.lastHeard + deadtime;
  // The owner is alive, but it gets no grants from a majority if it cannot receive frames.
  const voters = knownCluster(state)?.voters ?? [];
  const own = state.acceptor.granted.get(group.config.name);
  const asks = peer.heartbeat?.asks[group.config.name] === record.epoch;
  const grantedHere = own && sameIncarnation(own.grant, owner) ? own.at : undefined;
  const granted = majorityTime(voters, (node) => {
    if (node === state.self.node) return grantedHere;
    if (node === owner.node) {
      // No frame reports the owner's grant to itself, but each of its requests implies one.
      return asks && peer.lastHeard !== null ? peer.lastHeard : undefined;
    }
    const seen = group.lease.seenGrants.get(node);
    return seen && sameIncarnation(seen.grant, owner) && seen.grant.epoch === record.epoch
      ? seen.at
      : undefined;
  });
  const lost = Math.max(known, granted ?? 0) + 1.25 * deadtime;
  // An owner that is releasing the group no longer asks, but its last grants have not expired yet.
  const grantEnds = asks || grantedHere === undefined ? 0 : grantedHere + deadtime;
  // If grants ended because the local voter accepted a newer record, allow time to learn that
  // record.
  const register = state.registers.get(group.register)!;
  return Math.max(lost, grantEnds, newerSince(state, register) + state.timing.keepalive);
}
