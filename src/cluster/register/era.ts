/**
 * Eras: the effect on the registers of a forced quorum, or of a promotion without a quorum.
 *
 * An administrator decides that the unreachable nodes no longer count. The node begins a new era as
 * the only voter, and every register starts empty. Messages from a different era are refused. A
 * node that learns of a higher era freezes, and joins that era when it is admitted as a voter. It
 * then forgets the values that it had accepted, but keeps its data.
 *
 * The record versions of an era start above those of all earlier eras, so a newer record always has
 * a higher version. `operator/new_era.ts` begins an era.
 *
 * @module
 */
import type { RegisterName } from "../../protocol/messages.ts";
import type { ClusterState } from "../state/cluster_state.ts";
import { createRegister } from "../state/register_state.ts";
import { acceptedCluster } from "./own_voter.ts";

/** So many versions fit an era. */
export const ERA_VERSIONS = 2 ** 28;

/** Era of the record that the own voter accepted last. */
export function ownEra(state: ClusterState): number {
  return acceptedCluster(state.acceptor)?.era ?? 0;
}

/** Version of a register in which nothing was ever chosen, in the present era. */
export function emptyVersion(state: ClusterState): number {
  return ownEra(state) * ERA_VERSIONS;
}

/** The highest era that any node was heard to be in. */
export function heardEra(state: ClusterState): number {
  let highest = 0;
  for (const { heartbeat } of state.membership.peers.values()) {
    highest = Math.max(highest, heartbeat?.era ?? 0);
  }
  return highest;
}

/** Whether a person has made a new beginning elsewhere: nothing is served or granted here any more. */
export function isPast(state: ClusterState): boolean {
  return heardEra(state) > ownEra(state);
}

/**
 * Whether what a replica remembers of its group says nothing any more: its era is over here or elsewhere.
 * In a new one the own voter holds the group's record before a replica can bear a mark.
 */
export function isForgotten(state: ClusterState, register: RegisterName): boolean {
  return isPast(state) || ownEra(state) > 0 && !state.acceptor.accepted.has(register);
}

/** The voter has accepted a record of another era: all that belongs to the former one is void. */
export function forgetEra(state: ClusterState): void {
  const { acceptor } = state;
  for (const name of [...acceptor.accepted.keys()]) {
    if (name !== "cluster") acceptor.accepted.delete(name);
  }
  acceptor.granted.clear();
  acceptor.windows.clear();
  for (const [name, register] of state.registers) {
    const fresh = createRegister(name);
    Object.assign(register, fresh, { maxN: register.maxN, leaveOut: new Set() });
  }
  for (const group of state.groups.values()) {
    group.votes.clear();
    group.keeps.clear();
    group.earlyVotes.clear();
    group.supersededIn = group.epoch;
    group.fencedIn = 0;
  }
  state.pair.joint = false;
  state.pair.reported.clear();
  state.pair.togetherSince = null;
  // What a fence of the former one says is no vote in this one.
  state.fencing.pending = null;
  state.fencing.lent = false;
  state.urgent = true;
}
