/**
 * Announces a forced promotion to the local replicas before its era is stored. On a slow disk, the
 * previous Primary could otherwise return meanwhile and resync the replicas that the era names.
 */
import type { PendingGeneration } from "../../protocol/messages.ts";
import { type ClusterState, emit, type ReadonlyState } from "../state/cluster_state.ts";
import type { PendingCommand } from "../state/command_state.ts";
import type { Group } from "../state/group_state.ts";
import { openingEpoch } from "./new_era.ts";

/** Returns whether all replicas of the group refuse earlier Primaries. Otherwise, orders them to. */
export function announcePromotion(
  state: ClusterState,
  { announcement }: PendingCommand,
  group: Group,
): boolean {
  const { now, timing, replicas } = state;
  const mints = group.volumes.map(({ name }) => ({
    volume: name,
    generation: replicas.get(name)!.generation,
  }));
  // A replica's refusal expires, so an old confirmation does not count.
  const isConfirmed = ({ volume, generation }: PendingGeneration) => {
    const confirmed = announcement.confirmed.get(volume);
    return confirmed?.generation === generation && now - confirmed.at < timing.deadtime;
  };
  if (mints.every(isConfirmed)) return true;
  if (now - announcement.at < timing.keepalive) return false;
  announcement.at = now;
  const epoch = openingEpoch(state, group);
  for (const mint of mints) emit(state, { type: "mint", ...mint, epoch });
  return false;
}

/** Whether a promotion is about to begin an era, which makes a forced quorum unnecessary. */
export function isAnnouncing({ commands, now, timing }: ReadonlyState): boolean {
  return commands.some(({ announcement }) => now - announcement.at < timing.deadtime);
}

/** A replica has confirmed a `mint` effect. */
export function confirmAnnouncement(
  state: ClusterState,
  { volume, generation }: PendingGeneration,
): void {
  for (const { announcement } of state.commands) {
    if (announcement.at === -Infinity) continue;
    announcement.confirmed.set(volume, { generation, at: state.now });
  }
}
