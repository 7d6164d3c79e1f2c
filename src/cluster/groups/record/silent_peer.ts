/**
 * Decides when a Primary may stop waiting for a node that is silent, but not dead yet.
 *
 * A failover must wait for `deadtime`, because the lease of the owner must end. A SHRINK is safe at any
 * time, so clients need not wait as long for a passive node. A false alarm costs a short resync, during
 * which the group cannot fail over. The tolerance therefore follows `deadtime`, and does not apply while
 * the silence is expected or a move depends on the replica.
 */
import type { MigrationHints } from "../../../protocol/migration.ts";
import { knownCluster, type ReadonlyState, type Timing } from "../../state/cluster_state.ts";
import { isLeaving, type ReadonlyGroup } from "../../state/group_state.ts";
import { isUnderWay } from "../../state/migration_state.ts";
import type { ReadonlyPeer } from "../../state/peer_state.ts";
import { needsMajority } from "../../state/quorum_policy.ts";
import { majorityTime } from "../lease/lease.ts";

/** TCP needs 200 ms to repeat a lost packet, and a busy hypervisor pauses a guest for about as long. */
const MIN_TOLERANCE_MS = 500;

/** The milliseconds of silence that a Primary tolerates. One lost heartbeat never exceeds them. */
export function silenceTolerance({ deadtime, keepalive }: Timing): number {
  return Math.max(deadtime / 6, 2.5 * keepalive, MIN_TOLERANCE_MS);
}

/** Whether the clients of a group need not wait for this peer any longer. */
export function hasFallenSilent(
  state: ReadonlyState,
  group: ReadonlyGroup,
  { lastHeard, heartbeat }: ReadonlyPeer,
): boolean {
  const { now, timing, config } = state;
  if (lastHeard === null || now - lastHeard < silenceTolerance(timing)) return false;
  if (!needsMajority(config) || isLeaving(group)) return false;
  // The old agent announces a restart in place, and the new one has no confirmed heartbeat at first.
  if (heartbeat === null || heartbeat.hold !== undefined) return false;
  if (isMigrating(heartbeat)) return false;
  // An isolated or stalled node misses heartbeats too. It has no grant for a heartbeat that it sent
  // after the peer's was due.
  const voters = knownCluster(state)?.voters ?? [];
  const grantedAt = majorityTime(voters, (node) => group.lease.votes.get(node));
  return grantedAt !== null && grantedAt > lastHeard + timing.keepalive;
}

/** A live migration saturates the network, and would be cancelled by the loss of a replica. */
function isMigrating({ departures = {}, arrivals }: MigrationHints): boolean {
  return arrivals !== undefined || Object.values(departures).some(isUnderWay);
}
