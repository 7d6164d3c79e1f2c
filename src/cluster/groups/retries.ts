/**
 * Retries a failed group in place, on the node that `ownership/last_resort.ts` has chosen. The group
 * is in the phase `starting` and keeps its ban until the runner reports that it has recovered.
 */
import { factsOf } from "../ownership/candidates.ts";
import { lastResorts } from "../ownership/last_resort.ts";
import { type ClusterState, emit, type ReadonlyState } from "../state/cluster_state.ts";
import { type Group, isRetrying, type ReadonlyGroup } from "../state/group_state.ts";
import { withConstraints } from "./placement/colocation.ts";
import { gatherFacts } from "./placement/facts.ts";
import { timeServed } from "./failures/failures.ts";

/**
 * The milliseconds for which a retried group must run before it counts as recovered. The time doubles
 * whenever the group fails again soon afterwards, because each recovery sends alerts and runs hooks.
 */
export const PROBATION = { first: 5_000, longest: 40_000 } as const;

/** Whether the group would return to a banned node if it failed on this node now. */
export function hasBetterResort(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const input = withConstraints(state, group, gatherFacts(state, group));
  return lastResorts(input).some((node) =>
    node !== state.self.node && factsOf(input, node)!.failed!.servedFor! > timeServed(state, group)
  );
}

/** Orders the runner to start the failed resources again when the pause of the ban has ended. */
export function orderRetry(state: ClusterState, group: Group): void {
  const { ban, count } = group.failures;
  const at = Math.max(state.now, ban?.retryAt ?? 0);
  group.tenure!.retryAt = ban === null ? null : at;
  const probation = Math.min(PROBATION.first * 2 ** (count - 1), PROBATION.longest);
  const order = { after: at - state.now, probation: ban === null ? 0 : probation };
  emit(state, { type: "retry", group: group.config.name, ...order });
}

/** Informs the runner that a start is a retry, that a pause was shortened, or of a cleanup. */
export function driveRetry(state: ClusterState, group: Group): void {
  if (group.phase !== "starting") return;
  const [{ retryAt }, { ban }] = [group.tenure!, group.failures];
  const isNews = retryAt === null
    ? isRetrying(group)
    : ban === null || Math.max(state.now, ban.retryAt) < retryAt;
  if (isNews) orderRetry(state, group);
}

/** Called when the group has started. */
export function endRetries({ tenure }: Group): void {
  tenure!.retryAt = null;
}
