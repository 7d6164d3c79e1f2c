/**
 * Groups with `requires_fence`, in quorum mode `majority`. Such a group uses something that a lease
 * cannot protect, such as a shared disk. If its owner did not release it, another node takes it only
 * after the owner's machine has been confirmed to be off.
 *
 * A confirmation is valid for the epoch that was known when the fence was requested. The owner's
 * process existed by then, so it has ended. A later process needs a new epoch, and a new fence.
 *
 * @module
 */
import type { Decision } from "../../../protocol/decision.ts";
import { needsRead } from "../../register/proposer.ts";
import { majorityOf } from "../../register/quorum.ts";
import { refusalEnds } from "../../register/windows.ts";
import {
  type ClusterState,
  knownCluster,
  knownGroup,
  type ReadonlyState,
} from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive, isMutuallyReachable, type ReadonlyPeer } from "../../state/peer_state.ts";
import { fencesForQuorum } from "../../state/quorum_policy.ts";

/** Milliseconds between the turns of nodes that hear each other: enough for a fence to take effect. */
const TURN = 5000;

/** The epochs of groups, by name. */
export type Epochs = Readonly<Record<string, number>>;

/** Turns the decision to take a group into a wait while its last owner has not been fenced. */
export function afterFence(
  state: ReadonlyState,
  group: ReadonlyGroup,
  decision: Decision,
): Decision {
  if (decision.action !== "take" || !group.config.requiresFence) return decision;
  // A pair that is still waiting for its third voter fences before every failover anyway.
  if (fencesForQuorum(state.config)) return decision;
  const { owner = null, epoch = 0 } = knownGroup(state, group) ?? {};
  const { node } = state.self;
  if (owner === null || owner.node === node || group.lease.fencedIn === epoch) return decision;
  const text = `The group requires fencing, so ${node} takes over only when the lease of ` +
    `${owner.node} has expired and ${owner.node} is confirmed to be powered off`;
  return {
    action: "wait",
    to: node,
    why: { rule: "awaits-fence", text, known: { owner: owner.node, epoch } },
    // The turn of a candidate that is not the first must not begin again.
    ...(group.placement.waiting !== null && { waitsFor: group.placement.waiting.on }),
  };
}

/** The groups that this node would take if their owner were fenced. */
export function awaitingFence({ groups }: ReadonlyState): ReadonlyGroup[] {
  return [...groups.values()].filter(({ placement: { decision } }) =>
    decision.why.rule === "awaits-fence"
  );
}

/**
 * The owner of a waiting group, if it is to be fenced now. An unreachable owner may be healthy and
 * served by the other voters. It is fenced only when a majority that does not include it has stopped
 * granting its lease. That majority also keeps the quorum after the fence.
 */
export function ownerToFence(state: ReadonlyState, group: ReadonlyGroup): ReadonlyPeer | null {
  const { now, self, timing, membership } = state;
  const { owner = null, epoch = 0 } = knownGroup(state, group) ?? {};
  const peer = membership.peers.get(owner?.node ?? "");
  if (owner === null || peer === undefined || state.shutdown !== null) return null;
  const register = state.registers.get(group.register)!;
  if (needsRead(register)) return null;
  if (refusalEnds(state, group.config.name, { ...owner, epoch }) > 0) return null;
  const { voters } = knownCluster(state)!;
  // Two nodes that hear each other may each wait for a group of the other one.
  const place = voters.findIndex(({ node }) => node === self.node);
  const delay = isAlive(peer) ? Math.max(0, place) * TURN : 0;
  // The grants to a new owner become visible only some time after its record.
  if (now < register.known!.at + timing.deadtime) return null;
  const own = state.acceptor.granted.get(group.config.name);
  const withdrawn = voters.filter(({ node, voterId }) => {
    if (node === self.node) return now >= (own?.at ?? state.startedAt) + timing.deadtime + delay;
    const voter = membership.peers.get(node);
    if (voter === undefined || voter === peer || !isMutuallyReachable(voter, timing)) return false;
    const seen = group.lease.seenGrants.get(node);
    const grantEnds = seen === undefined ? 0 : seen.at + (seen.grant.window ?? timing.deadtime);
    return voter.heartbeat?.voterId === voterId &&
      voter.answeredAt >= Math.max(grantEnds, voter.aliveSince + timing.deadtime) + delay;
  });
  return withdrawn.length >= majorityOf(voters.length) ? peer : null;
}

/** The epochs in which a node owns groups, as far as this node knows. */
export function epochsOf(state: ReadonlyState, node: string): Epochs {
  return Object.fromEntries([...state.groups].flatMap(([name, group]) => {
    const record = knownGroup(state, group);
    return record?.owner?.node === node ? [[name, record.epoch]] : [];
  }));
}

/** Records that the owner of these epochs has been confirmed to be off. */
export function markFenced({ groups }: ClusterState, epochs: Epochs): void {
  for (const [name, group] of groups) {
    if (Object.hasOwn(epochs, name)) group.lease.fencedIn = epochs[name]!;
  }
}

/** Records the word of an administrator that the present run of a group's owner has lost power. */
export function markConfirmedOff(
  state: ReadonlyState,
  group: Group,
  { incarnation }: ReadonlyPeer,
): void {
  group.lease.confirmedOff = { epoch: knownGroup(state, group)!.epoch, incarnation };
}

/** Discards a confirmation, because epochs of different eras cannot be compared. */
export function forgetFence(group: Group): void {
  group.lease.fencedIn = 0;
  group.lease.confirmedOff = null;
}
