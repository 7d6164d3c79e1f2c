/**
 * Failures of a group on this node. A failure bans the group from the node for `failure_timeout`.
 * The ban doubles with each further failure until the failure count expires. A permanent fault is
 * therefore tried less and less often, and a temporary fault needs no administrator.
 *
 * Most bans are only a preference (see `ownership/last_resort.ts`). Their `retryAt` is the end of a much
 * shorter pause, after which the node may run the group if no other node can.
 */
import type { Ban } from "../../state/failure_state.ts";
import { type Failure, MAX_RETRY_PAUSE } from "../../../protocol/failure.ts";
import type { PastFailure } from "../../../protocol/events.ts";
import { failureText } from "../../../protocol/wording.ts";
import {
  type ClusterState,
  knownGroup,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import { type Group, isRetrying, type ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive } from "../../state/peer_state.ts";

/** The maximum length of a ban, as a multiple of `failure_timeout`. */
const MAX_BAN_FACTOR = 16;
/** The pause before the first retry, in milliseconds. It doubles with each further retry. */
export const FIRST_PAUSE = 1_000;

/**
 * Records a failure that the runner has reported. A failed retry only prolongs the ban, so that the
 * first cause stays visible and raises no further alert.
 */
export function recordFailure(state: ClusterState, group: Group, failure: Failure): void {
  const { failures, config: { name } } = group;
  const [{ ban }, { reason, retry }] = [failures, failure];
  if (ban === null || ban.retryAt === Infinity || retry === "never") {
    return markFailed(state, group, failure);
  }
  if (retry === "late" && ban.retry === "late") failures.count += 1;
  const retries = retry === "late" ? ban.retries : ban.retries + 1;
  const until = state.now + banLength(group);
  const retryAt = retry === "late" ? until : state.now + pauseAfter(retries);
  const latest = isRepeated(failure, ban) ? undefined : failure;
  failures.ban = { ...ban, until, retry, retryAt, retries, latest };
  requestHeartbeat(state);
  const level = latest === undefined || isRepeated(failure, ban.latest) ? "debug" : "warning";
  const text = `A retry of group ${name} failed on ${state.self.node}: ${reason}`;
  logEvent(state, level, "retry-failed", text, { reason }, about(group, failure));
}

/** An event that quotes only this failure is public if the failure is. */
function about({ config }: Group, failure: Failure): { group: string; public?: true } {
  return { group: config.name, ...(failure.public && { public: true }) };
}

/** Times and process ids vary, and the symptom of a failed restart has a prefix. */
function isRepeated(failure: Failure, earlier: Failure | undefined): boolean {
  if (earlier === undefined || failure.resource !== earlier.resource) return false;
  const letters = ({ reason, symptom = reason }: Failure) => symptom.replace(/\P{L}/gu, "");
  return letters(earlier).endsWith(letters(failure)) || letters(failure).endsWith(letters(earlier));
}

function pauseAfter(retries: number): number {
  return Math.min(FIRST_PAUSE * 2 ** retries, MAX_RETRY_PAUSE);
}

function banLength({ config, failures }: Group): number {
  return config.failureTimeout * Math.min(2 ** (failures.count - 1), MAX_BAN_FACTOR);
}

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
  const { name } = group.config;
  group.failures.servedFor = timeServed(state, group);
  group.failures.count += 1;
  const duration = length ?? banLength(group);
  const until = state.now + duration;
  const isForbidden = failure.retry === "never" || until === Infinity;
  const pause = failure.retry === "late" ? duration : FIRST_PAUSE;
  const retry = { retryAt: isForbidden ? Infinity : state.now + pause, retries: 0 };
  const cleanups = knownGroup(state, group)?.cleanups ?? 0;
  const before = failure.code === "unclean-stop" && precedingFailure(group.failures.ban);
  group.failures.ban = { ...failure, ...before, ...retry, cleanups, at: state.now, until };
  requestHeartbeat(state);
  const when = until === Infinity
    ? `until you run "bascule cleanup ${name}"`
    : `for ${Math.ceil(duration / 1000)} s`;
  const text =
    `Group ${name} failed on ${state.self.node}: ${failureText(group.failures.ban)}. The group ` +
    `is banned from ${state.self.node} ${when}`;
  const known = { epoch: group.epoch, reason: failure.reason, failures: group.failures.count };
  logEvent(state, "error", "failed", text, known, about(group, failure));
}

/**
 * The rank of this node as a last resort, if the group fails now. A broken service may still appear to
 * start, so the rank is the length of its run. A node that has only started it earlier has the rank 1.
 */
export function timeServed({ now }: ReadonlyState, { phase, failures }: ReadonlyGroup): number {
  const { startedAt, count, servedFor } = failures;
  const ran = startedAt === null ? 0 : phase === "running" ? Math.ceil(now - startedAt) + 1 : 1;
  return Math.max(ran, count === 0 ? 0 : servedFor);
}

/** Records that all resources of the group have started, which ends the ban of a last resort. */
export function recordStart(state: ClusterState, { failures }: Group): void {
  failures.startedAt = state.now;
  if (failures.ban === null || failures.ban.retryAt === Infinity) return;
  failures.ban = null;
  failures.countedSince = state.now;
  requestHeartbeat(state);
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
  group.failures.count = past.failures - 1;
  markFailed(state, group, { reason: past.reason, retry: "never" });
  // Use the stored cleanup count, because the record may not have been read yet.
  group.failures.ban = { ...group.failures.ban!, cleanups: past.cleanups };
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
  const { ban, count } = group.failures;
  const end = state.now + state.timing.deadtime * (2 ** count - 2);
  // A short pause stays, because a prerequisite that only seems to be present would cause a busy loop.
  const retryAt = ban.retry === "late" ? Math.min(ban.retryAt, end) : ban.retryAt;
  group.failures.ban = { ...ban, until: Math.min(ban.until, end), retryAt, isRestored: true };
}

/**
 * Lifts a ban that has expired or was cleaned up, and resets the failure count after
 * `failure_timeout` without a failure.
 */
export function clearFailure(state: ClusterState, group: Group): void {
  const { name, failureTimeout } = group.config;
  const record = knownGroup(state, group);
  const cleanups = record?.cleanups ?? 0;
  if (cleanups > group.failures.cleanups) {
    // A retry that has succeeded leaves a count without a ban.
    if (group.failures.ban === null) group.failures.count = 0;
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
  } else if (state.now >= failed.until && mustOutlast(state, group, failed)) {
    group.failures.ban = { ...failed, until: state.now + failureTimeout };
  } else if (state.now >= failed.until && !isRetrying(group)) {
    group.failures.ban = null;
    group.failures.countedSince = state.now;
    const text = `Group ${name} may run on ${state.self.node} again: the ban expired after ` +
      `${Math.round((state.now - failed.at) / 1000)} s. The failure was: ${failed.reason}`;
    const known = { failures: group.failures.count };
    logEvent(state, "info", "failure-aged", text, known, about(group, failed));
  } else if (record?.stopped && failed.retry !== undefined && isPausing(state, failed)) {
    // A stopped group starts only its volumes, which have not failed, so they can stay on this node.
    group.failures.ban = { ...failed, retryAt: state.now };
  } else return;
  requestHeartbeat(state);
}

/** Whether a ban ends as soon as the relay reaches the Primary of a shared volume. */
export function awaitsPrimary({ resource, code }: Ban): boolean {
  // The start_timeout may be shorter than attach_timeout.
  const isTimeout = code === "attachment-lost" || code === "start-timeout";
  return isTimeout && resource?.startsWith("attachment:") === true;
}

/** A group that runs elsewhere must not be stopped for a node that still cannot reach the Primary. */
function mustOutlast(state: ReadonlyState, group: ReadonlyGroup, ban: Ban): boolean {
  if (!awaitsPrimary(ban) || ban.isRestored) return false;
  const peer = state.membership.peers.get(knownGroup(state, group)?.owner?.node ?? "");
  return peer !== undefined && isAlive(peer);
}

function isPausing({ now }: ReadonlyState, { retryAt }: Ban): boolean {
  return now < retryAt && retryAt < Infinity;
}

/** Bans the group from this node for `length` milliseconds, before its record has been read. */
export function banAtStart(
  state: ClusterState,
  group: Group,
  reason: string,
  length: number,
): void {
  markFailed(state, group, { reason, retry: "never" }, length);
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

/** Changes the rest that follows this node's turn (see `groups/turns.ts`), if the node is banned. */
export function setRest(
  group: Group,
  rest: Pick<Ban, "restsUntil" | "lastTurn" | "apartAt">,
): void {
  group.failures.ban &&= { ...group.failures.ban, ...rest };
}
