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
import type { ReadonlyState } from "../state/cluster_state.ts";
import { acceptedCluster } from "./own_voter.ts";

/** The number of record versions that are reserved for each era. */
export const ERA_VERSIONS = 2 ** 28;

/** Returns the era of the cluster record that the local voter accepted last. */
export function ownEra(state: ReadonlyState): number {
  return acceptedCluster(state.acceptor)?.era ?? 0;
}

/** Returns the version of a register in which no value has been chosen in the current era. */
export function emptyVersion(state: ReadonlyState): number {
  return ownEra(state) * ERA_VERSIONS;
}

/** Returns the highest era that any peer has reported. */
export function highestPeerEra(state: ReadonlyState): number {
  let highest = 0;
  for (const { heartbeat } of state.membership.peers.values()) {
    highest = Math.max(highest, heartbeat?.era ?? 0);
  }
  return highest;
}

/**
 * Whether an administrator has begun a newer era on another node. This node then serves and grants
 * nothing.
 */
export function isEraSuperseded(state: ReadonlyState): boolean {
  return highestPeerEra(state) > ownEra(state);
}

/**
 * Whether a replica's `sole` mark for this group is obsolete because its era has ended, locally or
 * on a peer. In a new era, the local voter holds the group's record before any replica can get a
 * mark.
 */
export function isSoleMarkObsolete(state: ReadonlyState, register: RegisterName): boolean {
  return isEraSuperseded(state) || ownEra(state) > 0 && !state.acceptor.accepted.has(register);
}
