/**
 * Decisions that only an administrator may make: that a node is powered off, that the cluster
 * continues without its majority, and that the data of one replica is authoritative.
 *
 * @module
 */
import { createHash } from "node:crypto";
import type { GroupRecord, Heartbeat } from "../../protocol/messages.ts";
import { failureText } from "../../protocol/wording.ts";
import { liftBan } from "../groups/failures/failures.ts";
import {
  awaitingFence,
  epochsOf,
  markConfirmedOff,
  markFenced,
} from "../groups/lease/required_fence.ts";
import { ownReplicas } from "../groups/placement/facts.ts";
import { takeChange } from "../groups/record/record_changes.ts";
import { endByForce } from "../groups/stopping/stop_group.ts";
import { isEraSuperseded, ownEra } from "../register/era.ts";
import { acceptedCluster, isListed } from "../register/own_voter.ts";
import { hasQuorum } from "../register/quorum.ts";
import {
  canDecide,
  hasJustStarted,
  isEraIncomplete,
  unreadableGroup,
} from "../register/silent_voters.ts";
import {
  type ClusterState,
  knownCluster,
  knownGroup,
  logEvent,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import { type Group, isServing, type ReadonlyGroup } from "../state/group_state.ts";
import { isAlive, isMutuallyReachable, type ReadonlyPeer } from "../state/peer_state.ts";
import { decidesApart, fencesForQuorum, needsMajority } from "../state/quorum_policy.ts";
import { usePeerVote } from "../voters/fencing.ts";
import { announcePromotion, isAnnouncing } from "./announced_promotion.ts";
import { beginEra } from "./new_era.ts";
import { ensureCurrent, markRecorded, refuse } from "./progress.ts";
import { isSoleByDropped } from "../ownership/record_volumes.ts";

/**
 * The time in which a newer era with a quorum admits a reachable node, as a multiple of `deadtime`.
 */
const ADMITTED_WITHIN = 6;

/** An administrator states that a node is off. In a pair, this counts as a confirmed fence. */
export function confirmOff(state: ClusterState, pending: PendingCommand, node: string): Progress {
  if (pending.recorded) return forceQuorum(state, pending);
  const { config: { volumes }, pair, membership } = state;
  const peer = membership.peers.get(node);
  if (peer === undefined) {
    const names = [...membership.peers.keys()].join(", ");
    return refuse(
      `${node} is not a peer of ${state.self.node}; the other configured nodes are ${names}`,
    );
  }
  const orphans = orphansOf(state, node);
  if (
    needsMajority(state.config) && orphans.length === 0 &&
    !state.config.groups.some(({ requiresFence }) => requiresFence)
  ) {
    return refuse(
      "confirm-off applies only to two-node clusters and to groups with requires_fence, and this " +
        'cluster has quorum = "majority" and no such group. If the majority is permanently lost, ' +
        `run "bascule quorum force" on ${state.self.node}`,
    );
  }
  if (isAlive(peer)) return refuse(`${node} is still sending heartbeats, so it is not powered off`);
  if (needsMajority(state.config)) return confirmForGroups(state, peer);
  const record = knownCluster(state);
  if (!pair.joint && volumes.length > 0) {
    return refuse(
      `${state.self.node} has not synchronized the cluster state with ${node} since its agent ` +
        `started, so ${node} may have newer data. Start ${node}. If ${node} is permanently lost, ` +
        `run "bascule volume promote VOLUME --force" on ${state.self.node}; writes that only ` +
        `${node} has are then lost`,
    );
  }
  confirmForOrphans(state, peer);
  if (fencesForQuorum(state.config) && !pair.joint) {
    // The peer may have decided alone, and would continue alone after its return. A new era ends that.
    return canDecide(state) ? { done: true } : forceQuorum(state, pending);
  }
  // A pair that has never formed has no list of voters with which one node could continue.
  if (acceptedCluster(state.acceptor) === null) return forceQuorum(state, pending);
  const lends = fencesForQuorum(state.config) &&
    (record === null || record.solo !== state.self.node);
  if (lends) {
    usePeerVote(
      state,
      peer,
      `An administrator confirmed that ${node} is powered off. ${state.self.node} uses its ` +
        "vote until it rejoins",
      {
        joint: pair.joint,
      },
    );
  } else if (decidesApart(state.config)) {
    pair.confirmedOff = Math.max(1, peer.incarnation);
    const text =
      `An administrator confirmed that ${node} is powered off. ${state.self.node} continues alone`;
    logEvent(state, "warning", "confirmed-off", text, { joint: pair.joint }, { node });
  }
  return { done: true };
}

/** The groups that this node could run, unless their owner still serves their dropped volumes alone. */
function orphansOf(state: ClusterState, node: string): Group[] {
  return [...state.groups.values()].filter((group) => {
    const record = knownGroup(state, group);
    return record?.owner?.node === node && isSoleByDropped(record, group.volumes) &&
      group.config.candidates.includes(state.self.node);
  });
}

function confirmForOrphans(state: ClusterState, peer: ReadonlyPeer): void {
  for (const group of orphansOf(state, peer.node)) markConfirmedOff(state, group, peer);
}

/** In mode `majority`, the statement stands for the fence that groups on this node are waiting for. */
function confirmForGroups(state: ClusterState, peer: ReadonlyPeer): Progress {
  const { node } = peer;
  const epochs = epochsOf(state, node);
  const waiting = [...awaitingFence(state), ...orphansOf(state, node)];
  if (!waiting.some(({ config }) => Object.hasOwn(epochs, config.name))) {
    return refuse(
      `no group on ${state.self.node} is waiting for ${node} to be fenced. Run this command on ` +
        'the node that is to take over; "bascule status" names it',
    );
  }
  markFenced(state, epochs);
  confirmForOrphans(state, peer);
  const text = `An administrator confirmed that ${node} is powered off`;
  logEvent(state, "warning", "confirmed-off", text, {}, { node });
  return { done: true };
}

/** Begins an era without promoting any replica. Refused while the voters can decide. */
export function forceQuorum(state: ClusterState, pending: PendingCommand): Progress {
  if (pending.recorded) return canDecide(state) ? { done: true } : "waiting";
  if (canDecide(state) && unreadableGroup(state) === null) {
    // Voters that failed a moment ago still count as heard: only a new read proves the quorum.
    const unread = [...state.registers.keys()].filter((name) =>
      !ensureCurrent(state, name, pending)
    );
    if (unread.length > 0) return "waiting";
    return refuse(`${state.self.node} has a quorum, so nothing was changed; see "bascule status"`);
  }
  const obstacle = obstacleToEra(state, pending);
  if (obstacle !== null) return obstacle;
  if (isAnnouncing(state)) return "waiting";
  beginEra(state, null);
  markRecorded(pending);
  return "waiting";
}

/**
 * Advances a forced promotion. With a quorum it is a take, and without one it begins a new era. In
 * both cases the data gets a new lineage, and a replica of the old lineage is not overwritten until
 * an administrator discards it.
 */
export function promote(state: ClusterState, pending: PendingCommand, group: Group): Progress {
  const { name } = group.config;
  const record = knownGroup(state, group);
  if (pending.lineage !== null && record?.lineage === pending.lineage) {
    const { node, incarnation } = record.owner ?? {};
    if (node === state.self.node && group.phase === "running") return { done: true };
    if (group.failures.ban !== null) {
      return refuse(
        `group ${name} was promoted on ${state.self.node} but failed: ` +
          `${failureText(group.failures.ban)}`,
      );
    }
    // Incarnation 0 marks the opening record of the new era, from which this node must still take
    // the group.
    if (incarnation !== 0 || node !== state.self.node || group.phase !== "idle") return "waiting";
    const unfit = promotionRefusal(state, group);
    if (unfit !== null) return refuse(unfit);
    return { register: group.register, change: takeChange(state, group, record) };
  }
  const unfit = promotionRefusal(state, group);
  // An era that has begun needs its take, and the replica may be fit again when the record is read.
  if (unfit !== null) return pending.recorded && record === null ? "waiting" : refuse(unfit);
  const needsEra = !canDecide(state);
  const obstacle = needsEra ? obstacleToEra(state, pending) : null;
  if (obstacle !== null) return obstacle;
  const cluster = knownCluster(state);
  const { node: self } = state.self;
  if (hasQuorum(state) && cluster?.standby.includes(self)) {
    return refuse(
      `${self} is in standby mode, so group ${name} would stop again. Run "bascule unstandby ` +
        `${self}" first`,
    );
  }
  pending.lineage ??= createHash("sha256")
    .update(JSON.stringify([cluster?.lineage ?? "", name, state.self, state.now, pending.id]))
    .digest("hex").slice(0, 16);
  if (group.phase !== "idle") {
    // First stop what remains of the group from the epoch that is being abandoned.
    endByForce(state, group);
    return "waiting";
  }
  if (needsEra) {
    if (pending.recorded || !announcePromotion(state, pending, group)) return "waiting";
    beginEra(state, { group, lineage: pending.lineage });
    markRecorded(pending);
    return "waiting";
  }
  if (!ensureCurrent(state, group.register, pending)) return "waiting";
  liftBan(group);
  return {
    register: group.register,
    change: takeChange(state, group, record, { forced: pending.lineage }),
  };
}

/**
 * Why a node that cannot decide must not begin an era now; null: it may. After its own start it
 * gives the others time to be heard. If it hears a newer era, it is about to be admitted, unless that
 * era has lost its quorum, and a further era would stop everything that is served in that one.
 */
function obstacleToEra(
  state: ReadonlyState,
  pending: DeepReadonly<PendingCommand>,
): Progress | null {
  if (hasJustStarted(state)) return "waiting";
  // Another command has just begun an era, whose only voter decides as soon as it has read its record.
  if (
    acceptedCluster(state.acceptor)?.voters.length === 1 && isListed(state) &&
    !isEraSuperseded(state)
  ) {
    return "waiting";
  }
  const ahead = [...state.membership.peers.values()].filter((peer) =>
    isAlive(peer) && (peer.heartbeat?.era ?? 0) > ownEra(state)
  );
  const isAwaited = ({ aliveSince }: ReadonlyPeer) =>
    state.now - Math.max(aliveSince, pending.at) < ADMITTED_WITHIN * state.timing.deadtime;
  if (ahead.some(isAwaited)) return "waiting";
  const working = [...state.membership.peers.values()].find((peer) =>
    hasQuorumWithout(state, peer)
  );
  if (working !== undefined) {
    const { node: self } = state.self;
    return refuse(
      `${working.node} is running groups with a quorum, but does not receive the heartbeats of ` +
        `${self}. Nothing was changed, because both nodes would serve. Check the network and the ` +
        `firewall between ${self} and ${working.node}`,
    );
  }
  const [served] = ahead.flatMap(({ node, heartbeat }) => [
    ...Object.keys(heartbeat!.asks).map((group) => ({ group, node })),
    ...Object.entries(heartbeat!.grants).map(([group, grant]) => ({ group, node: grant.node })),
  ]);
  if (served === undefined) return null;
  return refuse(
    `${served.node} has been running group ${served.group} since a later forced quorum or ` +
      `promotion, and has not admitted ${state.self.node}. Run "bascule status" on ` +
      `${served.node} for the reason. If ${served.node} no longer serves anything, stop its ` +
      "agent and repeat this command",
  );
}

/** Whether a peer is heard to serve under a quorum, and would never hear of a new era. */
function hasQuorumWithout(state: ReadonlyState, peer: ReadonlyPeer): boolean {
  const { heartbeat } = peer;
  return isAlive(peer) && !isMutuallyReachable(peer, state.timing) && heartbeat !== null &&
    !heartbeat.cutOff && Object.keys(heartbeat.asks).length > 0;
}

/** Returns the reason why the group cannot be promoted on this node, or null if it can. */
function promotionRefusal(state: ReadonlyState, group: ReadonlyGroup): string | null {
  const { name } = group.config;
  const { node } = state.self;
  if (!group.config.candidates.includes(node)) {
    return `${node} cannot run group ${name}. Run this command on one of these nodes: ` +
      `${group.config.candidates.join(", ")}`;
  }
  // An era that was just begun for another group has discarded the record under which this group
  // started.
  const record = knownGroup(state, group);
  const isVoid = record === null && !state.acceptor.accepted.has(group.register);
  const runs = isServing(group) && group.lease.frozenSince === null && !isVoid &&
    (group.volumeSubset === null || group.isStoppedWithVolumes);
  // An era that has lost its quorum before it was complete may be begun again by the same command.
  if (runs && (canDecide(state) || !isEraIncomplete(state))) {
    return `${name} is already running on ${node}`;
  }
  const own = ownReplicas(state);
  for (const volume of group.volumes) {
    const replica = own[volume.name];
    if (replica === undefined || replica.replicaId === "") {
      return `the replica of volume ${volume.name} on ${node} is not open. Run "bascule ` +
        `status" on ${node} for the reason`;
    }
    if (replica.disk === "Diskless") {
      return `the disk of volume ${volume.name} on ${node} has failed`;
    }
    if (replica.disk === "Inconsistent") {
      return `the replica of volume ${volume.name} on ${node} is Inconsistent after an ` +
        "unfinished resync and cannot be promoted. Promote another replica, or restore a " +
        "backup to a new replica";
    }
  }
  const owner = record?.owner;
  if (owner && owner.node !== state.self.node) {
    const peer = state.membership.peers.get(owner.node);
    const asking = peer && isAlive(peer) ? peer.heartbeat : null;
    const isDiskless = group.volumes.some(({ name: volume }) =>
      asking?.replicas[volume]?.disk === "Diskless"
    );
    if (asking && asking.asks[name] === record.epoch && !isDiskless) {
      if (holdsAll(own, record, group.volumes)) {
        return `${owner.node} is online and running group ${name}. To move the group, run ` +
          `"bascule move ${name}"`;
      }
      // In standby mode, the owner would take the lease again to resync its volumes.
      const what = holdsAll(asking.replicas, record, group.volumes)
        ? `is online and running group ${name}`
        : `holds the lease of group ${name} to resync some of its volumes`;
      return `${owner.node} ${what}. Run "systemctl stop bascule" on ${owner.node} first`;
    }
  }
  return null;
}

/** Whether a node's replicas are in sync for all of these volumes. */
function holdsAll(
  replicas: Heartbeat["replicas"],
  record: GroupRecord,
  volumes: readonly { readonly name: string }[],
): boolean {
  return volumes.every(({ name }) =>
    record.volumes[name]?.upToDate.includes(replicas[name]?.replicaId ?? "")
  );
}
