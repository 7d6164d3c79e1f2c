/**
 * Relations between fields of the core's state that its types cannot express. The simulator checks
 * them after every step, and so do the agents of the tests.
 */
import type { ReadonlyState } from "./state/cluster_state.ts";
import { isAdoptable, isServing, type ReadonlyGroup } from "./state/group_state.ts";
import { isActive } from "./state/migration_state.ts";

/** Describes the first inconsistency of the state between two steps, or returns null. */
export function brokenInvariant(state: ReadonlyState): string | null {
  if (state.inbox.length > 0 || state.outcomes.length > 0) return "a step has left work undone";
  if ((state.shutdown !== null) !== (state.phase === "stopping")) {
    return "the agent's phase does not match its shutdown";
  }
  let migrations = 0;
  for (const group of state.groups.values()) {
    const broken = brokenInGroup(group);
    if (broken !== null) return `group ${group.config.name} is ${group.phase} but ${broken}`;
    if (isActive(group.migration.departure)) migrations++;
  }
  return migrations > 1 ? "several guests are migrating at once" : null;
}

function brokenInGroup(group: ReadonlyGroup): string | null {
  const { phase, lease } = group;
  if (lease.keptUntil > lease.until) return "its resources may outlive its lease";
  if (!isServing(group)) {
    if (lease.until !== 0) return "has a lease";
    if (lease.votes.size + lease.keeps.size + lease.earlyVotes.size > 0) return "has grants";
    if (lease.frozenSince !== null) return "is suspended";
  }
  if (lease.supersededIn > group.epoch) return "a future epoch is marked as superseded";
  if (phase === "idle") return null;
  if (group.epoch === 0) return "has no epoch";
  if (!group.servesAsSoleReplica && group.followedRecord === null) return "has no record";
  return phase !== "taken" && isAdoptable(group) ? "has resources that await adoption" : null;
}
