/**
 * Failures of a group on this node. A failure bans the group from the node for `failure_timeout`.
 * The ban doubles with each further failure until the failure count expires. A permanent fault is
 * therefore retried less and less often, and a temporary fault needs no administrator.
 */
import type { PastFailure } from "../../../protocol/events.ts";
import { type ClusterState, knownGroup, note } from "../../state/cluster_state.ts";
import type { Group } from "../../state/group_state.ts";
import { failureText, UNCLEAN_STOP } from "../../../protocol/wording.ts";

/** The longest bar, in multiples of `failure_timeout`. */
const MOST = 16;

/** Bars the group from this node. `length`, milliseconds: Infinity where something of it may still run here. */
export function markFailed(
  state: ClusterState,
  group: Group,
  reason: string,
  length?: number,
): void {
  const { name, failureTimeout } = group.config;
  group.failures += 1;
  const bar = length ?? Math.min(failureTimeout * 2 ** (group.failures - 1), failureTimeout * MOST);
  const until = state.now + bar;
  const cleanups = knownGroup(state, group)?.cleanups ?? 0;
  const first = group.failed?.cause ?? group.failed?.reason;
  const cause = reason === UNCLEAN_STOP && first !== reason && first;
  group.failed = { reason, ...(cause && { cause }), cleanups, at: state.now, until };
  state.heartbeatRequested = true;
  const when = until === Infinity
    ? `until you run "bascule cleanup ${name}"`
    : `for ${Math.ceil(bar / 1000)} s`;
  const text =
    `Group ${name} failed on ${state.self.node}: ${failureText(group.failed)}. The group ` +
    `is banned from ${state.self.node} ${when}`;
  const known = { epoch: group.epoch, reason, failures: group.failures };
  note(state, "error", "failed", text, known, { group: name });
}

/** An earlier run failed the group, and what made it fail outlasts a boot. */
export function failedBefore(state: ClusterState, past: PastFailure): void {
  const group = state.groups.get(past.group);
  if (group === undefined) return;
  group.failures = past.failures - 1;
  markFailed(state, group, past.reason);
  // The record may not be known yet.
  group.failed = { ...group.failed!, cleanups: past.cleanups };
}

/**
 * What the group lacked here is there: the bar ends at once, or, where that comes and goes, later each time. What
 * only a human may end stays.
 */
export function failureMended(state: ClusterState, name: string): void {
  const group = state.groups.get(name);
  if (group === undefined || group.failed === null || group.failed.until === Infinity) return;
  const rest = state.timing.deadtime * (2 ** group.failures - 2);
  group.failed = { ...group.failed, until: Math.min(group.failed.until, state.now + rest) };
}

/** Ends a bar whose time is over or that an operator cleaned up, and lets the count age out. */
export function clearFailure(state: ClusterState, group: Group): void {
  const { name, failureTimeout } = group.config;
  const record = knownGroup(state, group);
  const cleanups = record?.cleanups ?? 0;
  if (cleanups > group.cleanups) {
    group.cleanups = cleanups;
    group.cleanedIn = record!.version;
  } else if (record !== null && cleanups < group.cleanups) {
    // A new era or a reunion has set the count back, and the next cleanup must still exceed it.
    group.cleanups = cleanups;
    group.failed &&= { ...group.failed, cleanups };
  }
  const { failed } = group;
  if (failed === null) {
    const calm = state.now - group.failuresSince;
    if (group.failures > 0 && calm >= failureTimeout) group.failures = 0;
    return;
  }
  if (cleanups > failed.cleanups) {
    group.failed = null;
    group.failures = 0;
  } else if (state.now >= failed.until) {
    group.failed = null;
    group.failuresSince = state.now;
    const text = `Group ${name} may run on ${state.self.node} again: the ban expired after ` +
      `${Math.round((state.now - failed.at) / 1000)} s. The failure was: ${failed.reason}`;
    note(state, "info", "failure-aged", text, { failures: group.failures }, { group: name });
  } else return;
  state.heartbeatRequested = true;
}
