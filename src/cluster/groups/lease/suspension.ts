/** How an owner without a lease finds out whether it may resume. */
import { requestRead } from "../../register/attempts.ts";
import type { ClusterState } from "../../state/cluster_state.ts";
import type { Group } from "../../state/group_state.ts";

/** After a pause of the agent, a group gets no lease until a quorum read has succeeded. */
export function setAwaitingRead(group: Group, isAwaiting: boolean): void {
  group.lease.awaitingRead = isAwaiting;
}

/** Reads the register periodically, because no node may tell a suspended owner of a newer epoch. */
export function readWhileSuspended(state: ClusterState, group: Group): void {
  if (group.lease.frozenSince === null) return;
  if (!group.lease.awaitingRead) {
    if (state.now - Math.max(group.lease.frozenSince, group.lease.readAt) < state.timing.deadtime) {
      return;
    }
    group.lease.readAt = state.now;
  }
  requestRead(state.registers.get(group.register)!);
}

/** Stops asking for the lease until the voters' windows have closed and a take can complete. */
export function yieldLease(state: ClusterState, group: Group): void {
  group.lease.yielded = { epoch: group.epoch, until: state.now + 1.5 * state.timing.deadtime };
}
