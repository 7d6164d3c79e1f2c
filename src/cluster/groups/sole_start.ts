/** The only start that needs no quorum: under a `sole` mark that a previous agent process wrote. */
import { isForgotten } from "../register/era.ts";
import { acceptedCluster, newestAtHand } from "../register/own_voter.ts";
import { peerServes } from "../register/pair_quorum.ts";
import { countVotes, hasQuorum } from "../register/quorum.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  note,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import { type Group, markedRecord, type ReadonlyGroup } from "../state/group_state.ts";
import { transition } from "../state/lifecycle.ts";
import { adoptLeftovers, sweepLeft } from "./failures/adoption.ts";
import { hasGainedResource } from "./lease/conflicts.ts";
import { updateLease } from "./lease/lease.ts";
import { groupsNamed } from "./placement/group_location.ts";
import { hasRivalHere } from "./placement/places.ts";

/**
 * No quorum answers, but the superblocks say that nobody else could have taken the group since an
 * earlier run of this agent served it alone: it is served on, in the marked epoch.
 */
export function startAsSoleReplica(state: ClusterState, group: Group): boolean {
  const { self, now, startedAt, timing } = state;
  const [first] = group.volumes;
  const epoch = first && state.replicas.get(first.name)?.sole;
  if (group.phase !== "idle" || !epoch || epoch <= group.epoch) return false;
  // Without a quorum what the own voter accepted last says best whether somebody works here.
  const maintenance = acceptedCluster(state.acceptor)?.maintenance ?? false;
  const barred = state.unfit !== null || group.failures.ban !== null;
  const adopts = group.leftoverEpoch === epoch;
  const isEarly = now - startedAt < (adopts ? timing.keepalive : timing.deadtime);
  if (state.shutdown || (maintenance && !adopts) || barred || isEarly) return false;
  const register = state.registers.get(group.register)!;
  const record = knownGroup(state, group);
  if (register.doubt || register.attempt || hasQuorum(state)) return false;
  if (isForgotten(state, group.register) || peerServes(state, group)) return false;
  if (record && (record.epoch !== epoch || record.owner?.node !== self.node)) return false;
  const marked = group.volumes.every(({ name }) => {
    const replica = state.replicas.get(name);
    // Whoever raised its epoch has written to it since.
    return replica?.sole === epoch && replica.epoch <= epoch;
  });
  if (!marked || !isBorneOut(state, group, epoch) || hasGainedResource(state, group)) return false;
  if (!adopts && (hasRivalHere(state, group) || startEarlierGroups(state, group))) return false;
  if (adopts) adoptLeftovers(group);
  else sweepLeft(state, group, `the group's volumes belong to a different epoch (${epoch})`);
  transition(group, { type: "startAsSole", epoch, at: now });
  const reports = Object.fromEntries(
    group.volumes.map(({ name }) => [name, state.replicas.get(name)!]),
  );
  const text =
    `Starting group ${group.config.name} on ${state.self.node} without a quorum, because ` +
    `${state.self.node} has the only up-to-date replicas`;
  note(state, "warning", "sole", text, { epoch, votes: countVotes(state).votes }, {
    group: group.config.name,
  });
  updateLease(state, group);
  const started = record ?? markedRecord(self, epoch, reports);
  emit(state, { type: "start", group: group.config.name, record: started });
  return true;
}

/**
 * Whether the newest record at hand says what the marks say. They do not tell that an operator has stopped the
 * group; and a disk that was put back to a backup bears the mark of before another replica joined.
 */
function isBorneOut(state: ReadonlyState, group: ReadonlyGroup, epoch: number): boolean {
  const record = newestAtHand(state, group);
  if (record === null || record.epoch < epoch || record.stopped) return false;
  // The start that it tells of may never have been chosen, or a stop has followed it.
  if (record.bare) return false;
  return group.volumes.every(({ name }) => record.volumes[name]?.upToDate.length === 1);
}

/**
 * Starts the groups that are ordered before this one, and returns whether one of them is starting.
 * Without a quorum, only a group that also has `sole` marks on this node can start.
 */
function startEarlierGroups(state: ClusterState, { ties }: Group): boolean {
  return groupsNamed(state, ties.earlier).some((each) =>
    startAsSoleReplica(state, each) || each.phase === "starting"
  );
}
