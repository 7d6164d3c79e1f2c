/** Tracks whether a node has read every register with its peer. See `register/pair_quorum.ts`. */
import { SEE_HEALTH } from "../../protocol/wording.ts";
import { requestRead, requestWriteBack } from "../register/attempts.ts";
import { acceptedCluster, isListed } from "../register/own_voter.ts";
import { decidesAlone, isBehind, otherVoter } from "../register/pair_quorum.ts";
import { abandonJoint } from "../register/proposer.ts";
import { type ClusterState, knownCluster, logEvent } from "../state/cluster_state.ts";
import { isAlive, type ReadonlyPeer } from "../state/peer_state.ts";
import { decidesApart, needsMajority } from "../state/quorum_policy.ts";
import type { Register } from "../state/register_state.ts";

/**
 * Updates the {@linkcode Pair} state, and requests the reads that make this node joint or that
 * merge the records after a partition.
 */
export function drivePair(state: ClusterState): void {
  const { pair, acceptor, self } = state;
  const record = knownCluster(state);
  if (needsMajority(state.config) || record === null) return;
  const alone = decidesAlone(state);
  if (alone && !pair.decidesAlone) {
    for (const register of state.registers.values()) {
      abandonJoint(state, register);
      // The peer may never have received what this voter accepted. Write it back under a new
      // ballot, so that it is certainly chosen.
      requestWriteBack(register);
    }
  }
  pair.decidesAlone = alone;
  noteBehind(state);
  const accepted = acceptedCluster(acceptor);
  const peer = otherVoter(state, record) ?? (accepted && otherVoter(state, accepted));
  if (accepted === null || peer === null) return;
  const soleVoter = record.voters.length === 1 ? record.voters[0]!.node : undefined;
  if ((accepted.solo ?? soleVoter) === self.node && isListed(state)) {
    // No decision can have been made without this voter.
    if (!pair.joint) becomeJoint(state, peer, "has the complete cluster state");
    return;
  }
  // A node that gives the peer's vote back has missed nothing, so it stays joint.
  if (accepted.solo !== undefined || (record.solo ?? self.node) !== self.node) {
    return endJoint(state);
  }
  const together = !alone && isAlive(peer) && peer.heartbeat !== null;
  if (decidesApart(state.config) && together) {
    readJointly(state.registers.values(), peer.aliveSince);
  }
  if (pair.joint || record.solo !== undefined) return;
  const cluster = state.registers.get("cluster")!;
  if (pair.togetherSince === null) {
    if (cluster.jointAt > -Infinity) pair.togetherSince = state.now;
    else if (together) requestRead(cluster);
    return;
  }
  const since = pair.togetherSince;
  const groups = [...state.registers.values()].filter((register) => register !== cluster);
  if (together) readJointly(groups, since);
  if (groups.every(({ jointAt }) => jointAt >= since)) {
    becomeJoint(state, peer, `has synchronized the cluster state with ${peer.node}`);
  }
}

/** Logs a warning, once, when this node has missed a decision of its peer. */
function noteBehind(state: ClusterState): void {
  const { pair } = state;
  const behind = decidesApart(state.config) && pair.joint && isBehind(state);
  if (behind === pair.behind) return;
  pair.behind = behind;
  if (!behind) return;
  const { node } = state.self;
  const text =
    `${node} has missed a change of the cluster state, so it cannot take over any group. ` +
    `Bring the other node back. ${SEE_HEALTH}`;
  logEvent(state, "warning", "behind", text, {});
}

/**
 * Requests a read of each register that has not been read with both votes since `time`. After a
 * partition, the nodes must compare what each decided alone before anything else is decided.
 */
function readJointly(registers: Iterable<Register>, time: number): void {
  for (const register of registers) {
    if (register.jointAt < time) requestRead(register);
  }
}

function becomeJoint(state: ClusterState, peer: ReadonlyPeer, reason: string): void {
  state.pair.joint = true;
  const text = `${state.self.node} ${reason} and can now continue if ${peer.node} fails`;
  logEvent(state, "info", "joint", text, { quorum: state.config.cluster.quorum }, {
    node: peer.node,
  });
}

/** The node must read every register with its peer again before it can continue alone. */
export function endJoint({ pair }: ClusterState): void {
  pair.joint = false;
  pair.togetherSince = null;
}
