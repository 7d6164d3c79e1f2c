/** Quorum mode `survivor`: the steps that bring both replicas in sync after a reunion has chosen a record. */
import type { GroupRecord } from "../protocol/messages.ts";
import { decidesAlone } from "../register/pair_quorum.ts";
import { type ClusterState, emit, knownGroup } from "../state/cluster_state.ts";
import { type Group, isServing } from "../state/group_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { isSole } from "./lease.ts";

/**
 * Whether the own epoch has won against a later one. The peer's replicas refuse a Primary of an earlier epoch
 * than they have seen, so the owner must take the group again.
 */
export function needsLaterEpoch(state: ClusterState, group: Group): boolean {
  if (state.config.cluster.quorum !== "survivor" || decidesAlone(state)) return false;
  if (group.phase !== "starting" && group.phase !== "running") return false;
  if (!isSole(state, group) || group.leaving !== null) return false;
  return [...state.membership.peers.values()].some((peer) => {
    const { lostEpochs, replicas } = peer.heartbeat ?? {};
    const seen = group.volumes.map(({ name }) => replicas?.[name]?.epoch ?? 0);
    return isAlive(peer) && Math.max(lostEpochs?.[group.config.name] ?? 0, ...seen) > group.epoch;
  });
}

/** Whether a running group can change its epoch without a stop: all of it runs, and is meant to. */
export function canMoveOn(group: Group, record: GroupRecord): boolean {
  return group.part === null && !record.stopped && group.decision.action !== "release";
}

/**
 * Allows the own replicas to be overwritten if the record excludes them and none of them has writes of its
 * own. The volumes of a group belong together, so a write to one protects all of them.
 */
export function giveWay(state: ClusterState, group: Group): void {
  if (state.config.cluster.quorum !== "survivor" || isServing(group)) return;
  const record = knownGroup(state, group);
  if (record === null || state.now - group.gaveWayAt < state.timing.keepalive) return;
  const reports = group.volumes.map(({ name }) => state.replicas.get(name));
  const isUnwritten = reports.every((report) =>
    report?.role === "Secondary" && report.disk !== "Diskless" && !report.wroteAlone
  );
  if (!isUnwritten) return;
  for (const [index, { name }] of group.volumes.entries()) {
    const { replicaId, givesWay } = reports[index]!;
    if (givesWay || record.volumes[name]?.upToDate.includes(replicaId) !== false) continue;
    group.gaveWayAt = state.now;
    emit(state, { type: "giveWay", volume: name });
  }
}
