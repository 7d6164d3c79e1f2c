/** The only start that needs no quorum: under a `sole` mark that a previous agent process wrote. */
import { isSoleMarkObsolete } from "../register/era.ts";
import { acceptedCluster, newestLocalRecord } from "../register/own_voter.ts";
import { peerServes } from "../register/pair_quorum.ts";
import { countVotes, hasQuorum } from "../register/quorum.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  logEvent,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import { type Group, markedRecord, type ReadonlyGroup } from "../state/group_state.ts";
import { transition } from "../state/lifecycle.ts";
import { adoptLeftovers, requestSweep } from "./failures/adoption.ts";
import { hasGainedResource } from "./lease/conflicts.ts";
import { updateLease } from "./lease/lease.ts";
import { groupsNamed } from "./placement/group_location.ts";
import { hasRivalHere } from "./placement/colocation.ts";

/**
 * Starts the group without a quorum, in the epoch of its `sole` marks, and returns whether it did.
 * The marks prove that no other node can have taken the group since a previous agent process served
 * it alone.
 */
export function startAsSoleReplica(state: ClusterState, group: Group): boolean {
  const { self, now, startedAt, timing } = state;
  const [first] = group.volumes;
  const epoch = first && state.replicas.get(first.name)?.sole;
  if (group.phase !== "idle" || !epoch || epoch <= group.epoch) return false;
  // Without a quorum, the local voter's record is the best evidence of maintenance mode.
  const maintenance = acceptedCluster(state.acceptor)?.maintenance ?? false;
  const barred = state.unfit !== null || now < (group.failures.ban?.retryAt ?? 0);
  const adopts = group.leftoverEpoch === epoch;
  const isEarly = now - startedAt < (adopts ? timing.keepalive : timing.deadtime);
  if (state.shutdown || (maintenance && !adopts) || barred || isEarly) return false;
  const register = state.registers.get(group.register)!;
  const record = knownGroup(state, group);
  if (register.doubt || register.attempt || hasQuorum(state)) return false;
  if (isSoleMarkObsolete(state, group.register) || peerServes(state, group)) return false;
  if (record && (record.epoch !== epoch || record.owner?.node !== self.node)) return false;
  const marked = group.volumes.every(({ name }) => {
    const replica = state.replicas.get(name);
    // A later epoch means that another Primary has written to the replica since it was marked.
    return replica?.sole === epoch && replica.epoch <= epoch;
  });
  if (!marked || !recordConfirmsSoleMark(state, group, epoch) || hasGainedResource(state, group)) {
    return false;
  }
  if (!adopts && (hasRivalHere(state, group) || startEarlierGroups(state, group))) return false;
  if (adopts) adoptLeftovers(group);
  else requestSweep(state, group, `the group's volumes belong to a different epoch (${epoch})`);
  transition(group, { type: "startAsSole", epoch, at: now });
  const reports = Object.fromEntries(
    group.volumes.map(({ name }) => [name, state.replicas.get(name)!]),
  );
  const text =
    `Starting group ${group.config.name} on ${state.self.node} without a quorum, because ` +
    `${state.self.node} has the only up-to-date replicas`;
  logEvent(state, "warning", "sole", text, { epoch, votes: countVotes(state).votes }, {
    group: group.config.name,
  });
  updateLease(state, group);
  const started = record ?? markedRecord(self, epoch, reports);
  emit(state, { type: "start", group: group.config.name, record: started });
  return true;
}

/**
 * Whether the newest locally available record confirms the `sole` marks. The marks do not show that
 * an administrator has stopped the group, and a disk restored from a backup may have a mark from
 * before another replica joined.
 */
function recordConfirmsSoleMark(
  state: ReadonlyState,
  group: ReadonlyGroup,
  epoch: number,
): boolean {
  const record = newestLocalRecord(state, group);
  if (record === null || record.epoch < epoch || record.stopped) return false;
  // This epoch is only for the volumes. The `start` in the record may never have been chosen, or
  // another `stop` may have followed it.
  if (record.bare) return false;
  return group.volumes.every(({ name }) => record.volumes[name]?.upToDate.length === 1);
}

/**
 * Starts the groups that are ordered before this one, and returns whether one of them is starting.
 * Without a quorum, only a group that also has `sole` marks on this node can start.
 */
function startEarlierGroups(state: ClusterState, { constraints: ties }: Group): boolean {
  return groupsNamed(state, ties.earlier).some((each) =>
    startAsSoleReplica(state, each) || each.phase === "starting"
  );
}
