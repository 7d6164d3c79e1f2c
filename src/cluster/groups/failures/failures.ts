/**
 * Failures of a group on this node. A failure bans the group from the node for `failure_timeout`.
 * The ban doubles with each further failure until the failure count expires. A permanent fault is
 * therefore retried less and less often, and a temporary fault needs no administrator.
 */
import type { Ban } from "../../state/failure_state.ts";
import type { Failure } from "../../../protocol/failure.ts";
import type { PastFailure } from "../../../protocol/events.ts";
import { failureText } from "../../../protocol/wording.ts";
import {
  type ClusterState,
  knownGroup,
  logEvent,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import type { Group } from "../../state/group_state.ts";

/** The maximum length of a ban, as a multiple of `failure_timeout`. */
const MAX_BAN_FACTOR = 16;

/**
 * Bans the group from this node. `length` overrides the duration in milliseconds, and is Infinity
 * if resources may still be running.
 */
export function markFailed(
  state: ClusterState,
  group: Group,
  failure: Failure,
  length?: number,
): void {
  const { name, failureTimeout } = group.config;
  group.failures.count += 1;
  const duration = length ??
    Math.min(failureTimeout * 2 ** (group.failures.count - 1), failureTimeout * MAX_BAN_FACTOR);
  const until = state.now + duration;
  const cleanups = knownGroup(state, group)?.cleanups ?? 0;
  const before = failure.code === "unclean-stop" && precedingFailure(group.failures.ban);
  group.failures.ban = { ...failure, ...before, cleanups, at: state.now, until };
  requestHeartbeat(state);
  const when = until === Infinity
    ? `until you run "bascule cleanup ${name}"`
    : `for ${Math.ceil(duration / 1000)} s`;
  const text =
    `Group ${name} failed on ${state.self.node}: ${failureText(group.failures.ban)}. The group ` +
    `is banned from ${state.self.node} ${when}`;
  const known = { epoch: group.epoch, reason: failure.reason, failures: group.failures.count };
  logEvent(state, "error", "failed", text, known, { group: name });
}

/** An unclean stop must not hide the failure that made the stop necessary. */
function precedingFailure(ban: Ban | null): Pick<Ban, "cause" | "output"> {
  const cause = ban?.code === "unclean-stop" ? ban.cause : ban?.reason;
  return { ...(cause && { cause }), ...(ban?.output && { output: ban.output }) };
}

/** Bans the group for a failure that ended the previous agent process. */
export function restoreBan(state: ClusterState, past: PastFailure): void {
  const group = state.groups.get(past.group);
  if (group === undefined) return;
  const { cleanups, isTentative = false } = past;
  if (isTentative && (group.failures.ban !== null || group.config.candidates.length < 2)) return;
  group.failures.count = past.failures - 1;
  markFailed(state, group, { reason: past.reason });
  // Use the stored cleanup count, because the record may not have been read yet.
  group.failures.ban = { ...group.failures.ban!, cleanups, isTentative };
}

/**
 * Shortens a ban because the missing prerequisite is available again. The ban ends immediately
 * after a first failure, and later after each further one. A ban that requires a cleanup remains.
 */
export function handlePrerequisiteRestored(state: ClusterState, name: string): void {
  const group = state.groups.get(name);
  if (group === undefined || group.failures.ban === null || group.failures.ban.until === Infinity) {
    return;
  }
  const rest = state.timing.deadtime * (2 ** group.failures.count - 2);
  group.failures.ban = {
    ...group.failures.ban,
    until: Math.min(group.failures.ban.until, state.now + rest),
  };
}

/**
 * Lifts a ban that has expired or was cleaned up, and resets the failure count after
 * `failure_timeout` without a failure.
 */
export function clearFailure(state: ClusterState, group: Group, endsEarly: boolean): void {
  const { name, failureTimeout } = group.config;
  const record = knownGroup(state, group);
  const cleanups = record?.cleanups ?? 0;
  if (cleanups > group.failures.cleanups) {
    group.failures.cleanups = cleanups;
    group.failures.cleanedIn = record!.version;
  } else if (record !== null && cleanups < group.failures.cleanups) {
    // A new era or a reunion has set the count back, and the next cleanup must still exceed it.
    group.failures.cleanups = cleanups;
    group.failures.ban &&= { ...group.failures.ban, cleanups };
  }
  const { ban: failed } = group.failures;
  if (failed === null) {
    const calm = state.now - group.failures.countedSince;
    if (group.failures.count > 0 && calm >= failureTimeout) group.failures.count = 0;
    return;
  }
  if (cleanups > failed.cleanups) {
    forgetGroupFailures(group);
  } else if (state.now >= failed.until || endsEarly) {
    group.failures.ban = null;
    group.failures.countedSince = state.now;
    const text = `Group ${name} may run on ${state.self.node} again: the ban expired after ` +
      `${Math.round((state.now - failed.at) / 1000)} s. The failure was: ${failed.reason}`;
    logEvent(state, "info", "failure-aged", text, { failures: group.failures.count }, {
      group: name,
    });
  } else return;
  requestHeartbeat(state);
}

/** Bans the group from this node for `length` milliseconds, before its record has been read. */
export function banAtStart(
  state: ClusterState,
  group: Group,
  reason: string,
  length: number,
): void {
  markFailed(state, group, { reason }, length);
  // The cleanups in the record, which has not been read yet, precede this ban and must not lift it.
  group.failures.ban = { ...group.failures.ban!, cleanups: Infinity };
}

/** Ends the ban immediately, but keeps the failure count. */
export function liftBan(group: Group): void {
  group.failures.ban = null;
}

/** Ends the ban and resets the failure count, as a cleanup does. */
export function forgetGroupFailures(group: Group): void {
  liftBan(group);
  group.failures.count = 0;
}
