/**
 * Adoption of resources that the previous agent process left running. They keep running only if
 * this process takes the group directly from the epoch in which they were started. After any other
 * epoch, another node may have written to the volumes, so a mounted file system would be stale.
 */
import { sameIncarnation } from "../../../protocol/ballot.ts";
import { activeNodeText } from "../../../protocol/wording.ts";
import { HOLD } from "../../register/windows.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  type ReadonlyState,
} from "../../state/cluster_state.ts";
import { type Group, isAdoptable, type ReadonlyGroup } from "../../state/group_state.ts";
import { highestEpoch } from "../record/record_changes.ts";
import { banAtStart } from "./failures.ts";

/**
 * Stops leftover resources that cannot be adopted. This check sees every record before a take is
 * built on it.
 */
export function reviewLeftovers(state: ClusterState, group: Group): void {
  const reason = isAdoptable(group) ? adoptionRefusal(state, group) : null;
  if (reason !== null) requestSweep(state, group, reason);
}

function adoptionRefusal(state: ReadonlyState, group: ReadonlyGroup): string | null {
  if (state.shutdown) return "the agent is shutting down";
  if (group.failures.ban !== null) return group.failures.ban.reason;
  if (state.registers.get(group.register)!.known === null) return null;
  const record = knownGroup(state, group);
  if (record === null) return "the group is not in the cluster state";
  if (sameIncarnation(record.owner, state.self)) return null;
  const epoch = highestEpoch(state, group, record);
  if (record.owner?.node === state.self.node && epoch === group.leftoverEpoch) return null;
  return `the resources were started in epoch ${group.leftoverEpoch}, but the group is now in epoch ` +
    `${epoch} and has ${activeNodeText(record.owner)}`;
}

/** Whether the agent is starting and has leftover resources to adopt before their lease expires. */
export function awaitsAdoption({ phase, groups }: ReadonlyState): boolean {
  return phase === "starting" && [...groups.values()].some(isAdoptable);
}

/** Orders the group's leftover resources to be stopped instead of adopted, if there are any. */
export function requestSweep(state: ClusterState, group: Group, reason: string): void {
  if (!isAdoptable(group)) return;
  group.leftoverEpoch = "sweeping";
  emit(state, { type: "sweep", group: group.config.name, reason });
}

/**
 * Records that the leftover resources have been stopped, whether the core or the agent began that.
 */
export function handleSwept(state: ClusterState, name: string): void {
  const group = state.groups.get(name);
  if (group !== undefined) group.leftoverEpoch = null;
}

/**
 * Bans a group from a node whose agent keeps crashing. Each of its takes reopens the voters'
 * windows, so it would otherwise block a failover forever. The ban is only long enough for another
 * node to take over, because none may be able to.
 */
export function handleCrashLoop(state: ClusterState, name: string, deaths: number): void {
  const group = state.groups.get(name);
  if (group === undefined) return;
  const bar = HOLD + 3 * state.timing.deadtime;
  banAtStart(state, group, `the agent crashed ${deaths} times in a row`, bar);
}

/** Records the epoch in which the previous agent process started resources that still run. */
export function recordLeftovers(group: Group, epoch: number | null): void {
  group.leftoverEpoch = epoch;
}

/** Hands any adoptable resources over to the start that is about to be emitted. */
export function adoptLeftovers(group: Group): void {
  if (isAdoptable(group)) group.leftoverEpoch = null;
}
