/**
 * Eviction. No other node takes an instance, so nothing would end the epoch of a lost one, and the
 * Primary of its shared volume would wait forever. The Primary's node therefore releases the instance
 * on behalf of its owner. The change carries `takes`, so the voters refuse it while a lease may last.
 */
import { isInstance } from "../../config/constraints/instances.ts";
import { electorateFor } from "../register/electorate.ts";
import { isFree, needsRead, startChange } from "../register/proposer.ts";
import { refusalLasts } from "../register/windows.ts";
import { type ClusterState, knownGroup, logEvent } from "../state/cluster_state.ts";
import type { Group } from "../state/group_state.ts";
import { chosenPurpose, type Outcome } from "../state/register_state.ts";
import { holderOf } from "./placement/group_location.ts";
import { decidesAlone } from "../register/pair_quorum.ts";

/** Proposes the eviction of an instance that has lost its lease. Maintenance mode is no exception. */
export function evictIfLost(state: ClusterState, group: Group): void {
  const { name } = group.config;
  const record = knownGroup(state, group);
  if (!isInstance(name) || !record?.owner || holderOf(state, group) !== null) return;
  // After an outage of the whole network, the instance gets the time to renew its lease.
  const isSettled = state.now - (state.quorumSince ?? Infinity) >= state.timing.deadtime;
  if (!isSettled && !decidesAlone(state) || state.restart !== null) return;
  const register = state.registers.get(group.register)!;
  const takes = { ...record.owner, epoch: record.epoch };
  if (needsRead(register) || !isFree(state, register) || refusalLasts(state, name, takes) > 0) {
    return;
  }
  const electorate = electorateFor(state, group.register);
  if (electorate === null) return;
  const value = { ...record, version: record.version + 1, owner: null };
  const draft = () => ({ proposal: { value, takes }, mints: [] });
  startChange(state, register, electorate, {
    purpose: "evict",
    baseVersion: record.version,
    takes,
    draft,
  });
}

/** Logs an eviction that this node has completed. */
export function noteEviction(state: ClusterState, outcome: Outcome): void {
  if (chosenPurpose(outcome) !== "evict") return;
  const group = outcome.register.slice("group:".length);
  const { node, epoch } = outcome.attempt.change!.takes!;
  const text =
    `Instance ${group} was evicted from its shared volumes, because the lease of ${node} has expired`;
  logEvent(state, "warning", "evicted", text, { epoch }, { group });
}
