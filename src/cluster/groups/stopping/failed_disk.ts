/**
 * Stops a group whose volume can no longer serve any request. Volumes have no health check, so the
 * failure is detected from their reports.
 */
import type { VolumeConfig } from "../../../config/types.ts";
import { type ClusterState, logEvent, type ReadonlyState } from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive } from "../../state/peer_state.ts";
import { deferFailure } from "../failures/maintenance.ts";
import { endByForce } from "./stop_group.ts";

/**
 * Stops the group by force if it has lost a volume, because a clean stop would wait for that
 * volume. A node with an up-to-date replica then takes the group, which may be this node once its
 * disk is open again.
 */
export function endWithoutDisk(state: ClusterState, group: Group): void {
  if (group.isStoppingByForce || state.restart === "parked") return;
  const volume = group.volumes.find((each) =>
    (group.volumeSubset?.includes(each.name) ?? true) && isLost(state, each) &&
    waitsFor(state, group, each)
  );
  if (volume === undefined) return;
  const { name } = group.config;
  const reason =
    `volume ${volume.name} has no working disk on ${state.self.node} and cannot use the other ` +
    "replica";
  if (state.maintenance) {
    if (group.deferredFailure === null && group.phase === "running") {
      deferFailure(state, group, { reason });
    }
    return;
  }
  const known = { epoch: group.epoch, volume: volume.name };
  logEvent(state, "error", "hand-over", `Stopping group ${name} by force: ${reason}`, known, {
    group: name,
  });
  endByForce(state, group);
}

/** Whether the resources of the group may be waiting for a lost volume. */
function waitsFor(state: ReadonlyState, { phase }: ReadonlyGroup, volume: VolumeConfig): boolean {
  const { role, replicaId } = state.replicas.get(volume.name)!;
  const hasThread = replicaId !== "";
  // A thread that ends in the promotion fails the start, which bans the node and keeps the cause.
  if (phase === "starting") return hasThread;
  // After the demotion, the group needs no disk to be released.
  if (phase === "stopping") return role === "Primary" || !hasThread;
  return phase === "running";
}

function isLost(state: ReadonlyState, volume: VolumeConfig): boolean {
  const report = state.replicas.get(volume.name);
  if (report?.disk !== "Diskless" || report.throughPeer) return false;
  // While the peer is down, no node could take over, and waiting requests can use the peer's disk
  // when it returns.
  return report.role === "Secondary" || volume.replicas.length === 1 ||
    volume.replicas.some(({ node }) => isHeardByAny(state, node));
}

/** Whether a peer is heard, or another node went on hearing it for deadtime after this one last did. */
function isHeardByAny({ membership: { peers }, timing }: ReadonlyState, node: string): boolean {
  const peer = peers.get(node);
  if (peer === undefined) return false;
  return isAlive(peer) || [...peers.values()].some((other) => {
    const heard = isAlive(other) ? other.heartbeat?.heard[node] : undefined;
    return heard !== undefined && (heard.incarnation > peer.incarnation ||
      heard.incarnation === peer.incarnation &&
        heard.seq - peer.highest > timing.deadtime / timing.keepalive);
  });
}
