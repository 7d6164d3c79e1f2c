/**
 * Decides when a node of a two-node cluster fences an unresponsive peer.
 *
 * A node fences when anything is waiting for the peer's vote. Both nodes of a partitioned cluster
 * may reach that conclusion, so they take turns that are `fence_delay` apart, and the node that can
 * serve best has the first turn. A later turn only delays the fencing, because the peer may be
 * dead.
 */
import { ratingOf } from "../../config/constraints/check_results.ts";
import { isInstance } from "../../config/constraints/instances.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { peerRating, reachOf } from "../groups/conditions/node_stability.ts";
import { holdsLease } from "../groups/lease/lease.ts";
import { gatherFacts } from "../groups/placement/facts.ts";
import { decide } from "../ownership/decide.ts";
import { mayBeSole } from "../ownership/record_volumes.ts";
import { acceptedGroup, newestLocalRecord } from "../register/own_voter.ts";
import { knownCluster, knownGroup, type ReadonlyState } from "../state/cluster_state.ts";
import { isLeaving, isServing, type ReadonlyGroup } from "../state/group_state.ts";
import { isAlive, isMutuallyReachable, type ReadonlyPeer } from "../state/peer_state.ts";

/**
 * Turns that a node waits in addition. The ordinary turns of two nodes differ by one, so these
 * outweigh them, and they never give both nodes the same turn.
 */
const HANDICAP = { servesWorse: 2, lacksData: 4 } as const;

/** The time at which the peer is to be fenced, as things stand; Infinity: it is not to be. */
export function fenceTime(state: ReadonlyState, peer: ReadonlyPeer): number {
  const { config, pair, self, shutdown, timing } = state;
  if (!pair.joint || shutdown || peer.lastHeard === null || isMutuallyReachable(peer, timing)) {
    return Infinity;
  }
  const groups = [...state.groups.values()];
  const whole = groups.filter((group) => hasData(state, group));
  const unconfigured = unconfiguredRecords(state, peer);
  const lacksData = whole.length < groups.length || unconfigured.some(hasSingleCopy);
  const held = whole.filter((group) => group.phase !== "idle" && !holdsLease(state, group));
  const resumes = held.some((group) => isServing(group) && !isLeaving(group));
  const serves = resumes || groups.some((group) => wouldTake(state, group));
  const theirs = groups.filter((group) => knownGroup(state, group)?.owner?.node === peer.node);
  // Such a peer is going to fence this node, which may serve the only good replica of a volume.
  const isThreatened = groups.some((group) => isServing(group) && holdsLease(state, group)) &&
    [...theirs.map((group) => knownGroup(state, group)!), ...unconfigured].some((record) =>
      !mayBeSole(record)
    );
  // Only the node with the last good replica can serve it again, even if it may not serve now.
  const preempts = !lacksData && groups.some((group) => peerLacksData(state, group, peer)) &&
    mayNeedVote(state, peer);
  // A peer with the only good replica may be serving it, and no command is worth stopping that.
  const isAsked = !lacksData && hasWaitingCommand(state);
  if (!serves && held.length === 0 && !isThreatened && !preempts && !isAsked) return Infinity;
  // Both nodes must agree on the turns even if their files differ.
  const place = knownCluster(state)!.voters.findIndex(({ node }) => node === self.node);
  // An instance does not make its node the active one.
  const isMovable = ({ config }: ReadonlyGroup) => !isInstance(config.name);
  const peerOwns = theirs.some(isMovable) ||
    !Object.keys(peer.heartbeat?.asks ?? {}).every(isInstance);
  // The peer goes by the record, which may name an earlier run of this node.
  const isRecordedHere = (group: ReadonlyGroup) =>
    group.phase === "idle" && knownGroup(state, group)?.owner?.node === self.node;
  const owns = [...held, ...groups.filter(isRecordedHere)].some(isMovable);
  const turn = owns ? (peerOwns ? place : 0) : 1 + (peerOwns || preempts ? 0 : place);
  const movable = groups.filter((group) => isMovable(group) && !knownGroup(state, group)?.stopped);
  const servesOnlyInstances = !groups.every(isMovable) && movable.length > 0 &&
    !movable.some((group) => isServing(group) && !isLeaving(group) || wouldTake(state, group));
  // A peer that is heard takes this node for dead, and will act on that if it can serve.
  const servesWorse = !serves || isAlive(peer) || hasLostNetwork(state, peer) ||
    servesOnlyInstances || movable.some((group) => ratesWorse(state, group, peer));
  const handicap = (servesWorse ? HANDICAP.servesWorse : 0) + (lacksData ? HANDICAP.lacksData : 0);
  const since = isAlive(peer) ? peer.answeredAt : peer.lastHeard;
  return since + timing.deadtime + (turn + handicap) * config.cluster.fenceDelay;
}

/** The records of the peer's groups that are not in this node's file. It knows them as a voter. */
function unconfiguredRecords(state: ReadonlyState, peer: ReadonlyPeer): GroupRecord[] {
  return Object.keys(peer.heartbeat?.asks ?? {}).filter((name) => !state.groups.has(name))
    .flatMap((name) => acceptedGroup(state.acceptor, `group:${name}`) ?? [])
    .filter(({ owner }) => owner?.node === peer.node);
}

function hasSingleCopy({ volumes }: GroupRecord): boolean {
  return Object.values(volumes).some(({ upToDate }) => upToDate.length === 1);
}

/** Whether the peer has a replica of the group that has failed or is out of date. */
function peerLacksData(state: ReadonlyState, group: ReadonlyGroup, peer: ReadonlyPeer): boolean {
  const volumes = knownGroup(state, group)?.volumes ?? {};
  return group.volumes.some(({ name, replicas }) =>
    replicas.length > 1 && Object.hasOwn(volumes, name) && state.replicas.has(name) &&
    (volumes[name]!.upToDate.length === 1 || peer.heartbeat?.replicas[name]?.disk === "Diskless")
  );
}

/**
 * Whether the peer may come to fence this node for a group. A ban can expire during the partition, and
 * a different file can have any group.
 */
function mayNeedVote(state: ReadonlyState, peer: ReadonlyPeer): boolean {
  return peer.heartbeat?.configHash !== state.config.hash ||
    [...state.groups.values()].some((group) => {
      const record = newestLocalRecord(state, group);
      if (!group.config.candidates.includes(peer.node)) return false;
      return record === null || (!record.stopped || record.owner?.node === peer.node) &&
          !hasSingleCopy(record) && !peerLacksData(state, group, peer);
    });
}

/** Whether every replica that this node has of the group's volumes is readable and up to date. */
function hasData(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const volumes = knownGroup(state, group)?.volumes ?? {};
  return Object.entries(volumes).every(([name, { upToDate }]) => {
    const own = state.replicas.get(name);
    return own === undefined || own.disk !== "Diskless" && upToDate.includes(own.replicaId);
  });
}

/** Whether this node would start the group if the peer were off and its vote were this node's. */
function wouldTake(state: ReadonlyState, group: ReadonlyGroup): boolean {
  // A group that was taken only for a resynchronization needs another take before it can run.
  const isWhole = group.volumeSubset === null || group.isStoppedWithVolumes;
  if (isServing(group) && !isLeaving(group) && isWhole) return false;
  const facts = gatherFacts(state, group);
  const nodes = facts.nodes.map((each) => ({ ...each, alive: each.node === state.self.node }));
  const supposed = { ...facts, nodes, serving: false, quorum: true, quorumFor: Infinity };
  return decide(supposed).action === "take";
}

/** A restart in place is given up without a quorum, and the forced commands need none. */
function hasWaitingCommand({ commands }: ReadonlyState): boolean {
  return commands.some(({ command: { type } }) => RECORDED.has(type));
}

const RECORDED: ReadonlySet<string> = new Set(
  ["standby", "maintenance", "move", "unmove", "cleanup", "stop", "start", "push"],
);

/** Whether this node has no carrier, or reaches fewer ping targets than the peer last did. */
function hasLostNetwork(
  { fencing, groups, reach }: ReadonlyState,
  { heartbeat }: ReadonlyPeer,
): boolean {
  return !fencing.hasCarrier ||
    [...groups.values()].some(({ config: { ping } }) =>
      (reachOf(ping, reach) ?? Infinity) < (reachOf(ping, heartbeat?.reach ?? {}) ?? 0)
    );
}

/** Whether the checks would move a group from this node to the peer, as it last reported. */
function ratesWorse(state: ReadonlyState, group: ReadonlyGroup, peer: ReadonlyPeer): boolean {
  const [own, theirs] = [ratingOf(group.config, state.reach), peerRating(state, group, peer)];
  return group.config.candidates.length > 1 && theirs.failed === undefined &&
    (own.failed !== undefined || own.penalty > theirs.penalty);
}
