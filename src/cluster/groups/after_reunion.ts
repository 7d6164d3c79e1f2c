/**
 * Quorum mode `survivor`: brings both replicas back in sync after a reunion has chosen a record.
 */
import type { GroupRecord } from "../../protocol/messages.ts";
import { decidesAlone } from "../register/pair_quorum.ts";
import type { ReadonlyState } from "../state/cluster_state.ts";
import type { ReadonlyGroup } from "../state/group_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { decidesApart } from "../state/quorum_policy.ts";
import { isSole } from "./lease/lease.ts";

/**
 * Whether the own epoch has won against a later one. The peer's replicas refuse a Primary of an earlier epoch
 * than they have seen, so the owner must take the group again.
 */
export function needsLaterEpoch(state: ReadonlyState, group: ReadonlyGroup): boolean {
  if (!decidesApart(state.config) || decidesAlone(state)) return false;
  if (group.phase !== "starting" && group.phase !== "running") return false;
  if (!isSole(state, group) || group.pendingStopReason !== null) return false;
  return [...state.membership.peers.values()].some((peer) => {
    const { lostEpochs, replicas } = peer.heartbeat ?? {};
    const seen = group.volumes.map(({ name }) => replicas?.[name]?.epoch ?? 0);
    return isAlive(peer) && Math.max(lostEpochs?.[group.config.name] ?? 0, ...seen) > group.epoch;
  });
}

/** Whether a running group can change its epoch without a stop: all of it runs, and is meant to. */
export function canContinueInNewEpoch(group: ReadonlyGroup, record: GroupRecord): boolean {
  return group.volumeSubset === null && !record.stopped &&
    group.placement.decision.action !== "release";
}
