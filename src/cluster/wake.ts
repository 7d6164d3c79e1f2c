/**
 * Computes the core's next deadline. An early tick does nothing and a late tick only causes a
 * delay, so this file lists only the few deadlines that cannot wait for the next regular tick.
 */
import type { RegisterName } from "../protocol/messages.ts";
import { ownerLostAt } from "./groups/lease/owner_loss.ts";
import { silenceTolerance } from "./groups/record/silent_peer.ts";
import { warmUpLead } from "./groups/warm_up.ts";
import { heartbeatSpacing } from "./heartbeat.ts";
import { hasListened, silenceEnds } from "./register/startup_wait.ts";
import { refusalEnds } from "./register/windows.ts";
import { knownGroup, type ReadonlyState } from "./state/cluster_state.ts";
import type { ReadonlyGroup } from "./state/group_state.ts";
import { isAlive } from "./state/peer_state.ts";

/** Regular ticks: their number in each keepalive, and their least distance in milliseconds. */
const TICK = { perKeepalive: 4, least: 10 } as const;

/** Returns the time at which the core next needs a tick, on the same clock as in `step`. */
export function wakeAt(state: ReadonlyState): number {
  const heartbeat = state.lastHeartbeat + heartbeatSpacing(state);
  return Math.min(heartbeat, state.review?.at ?? nextDeadline(state, state.groups.values()));
}

/** The time of the next full step, after a step that has reviewed these groups, or all if null. */
export function nextReview(
  state: ReadonlyState,
  reviewed: ReadonlySet<ReadonlyGroup> | null,
): number {
  const isIdle = reviewed === null ? isAtRest(state) : reviewed.size === 0;
  const deadline = nextDeadline(state, reviewed ?? state.groups.values());
  return Math.min(deadline, state.now + periodOf(state, isIdle));
}

function nextDeadline(state: ReadonlyState, groups: Iterable<ReadonlyGroup>): number {
  const { timing } = state;
  let at = Infinity;
  const due = (time: number) => {
    if (time > state.now && time < at) at = time;
  };
  if (!hasListened(state)) due(silenceEnds(state));
  for (const peer of state.membership.peers.values()) {
    if (peer.lastHeard === null || !isAlive(peer)) continue;
    if (state.config.volumes.length > 0) due(peer.lastHeard + silenceTolerance(timing));
    due(peer.lastHeard + timing.warntime);
    due(peer.lastHeard + timing.deadtime - warmUpLead(state));
    due(peer.lastHeard + timing.deadtime);
  }
  const registerDue = (name: RegisterName) => {
    const { attempt, notBefore } = state.registers.get(name)!;
    due(notBefore);
    if (attempt !== null) due(attempt.sentAt + timing.keepalive);
  };
  registerDue("cluster");
  for (const group of groups) {
    registerDue(group.register);
    groupDue(state, group, due);
  }
  return at;
}

/**
 * The longest time between two steps, in milliseconds. While nothing is in progress, the steps that send
 * and receive heartbeats are enough.
 */
export function tickPeriod(state: ReadonlyState): number {
  // The time of a planned review already accounts for work in progress.
  return periodOf(state, state.review !== null || isAtRest(state));
}

function periodOf({ timing: { keepalive } }: ReadonlyState, isIdle: boolean): number {
  return Math.max(TICK.least, isIdle ? keepalive : keepalive / TICK.perKeepalive);
}

function isAtRest(state: ReadonlyState): boolean {
  if (state.phase !== "running" || state.restart !== null || state.commands.length > 0) {
    return false;
  }
  if (state.network.outages.size > 0) return false;
  for (const { liveness } of state.membership.peers.values()) {
    if (liveness !== "alive") return false;
  }
  for (const { attempt } of state.registers.values()) if (attempt !== null) return false;
  for (const { phase, placement: { decision }, lease: { frozenSince } } of state.groups.values()) {
    const isSteady = phase === "idle" || phase === "running" && frozenSince === null;
    if (!isSteady || decision.action !== "none") return false;
  }
  return true;
}

function groupDue(state: ReadonlyState, group: ReadonlyGroup, due: (time: number) => void): void {
  const { keepalive } = state.timing;
  if (group.lease.until !== 0 && group.lease.frozenSince === null) due(group.lease.until);
  const record = knownGroup(state, group);
  if (record === null || group.phase !== "idle") return;
  if (record.owner !== null && record.owner.node !== state.self.node) {
    due(ownerLostAt(state, group, record));
    due(
      state.now + refusalEnds(state, group.config.name, { ...record.owner, epoch: record.epoch }),
    );
  }
  if (state.quorumSince !== null) due(state.quorumSince + 2 * keepalive);
  if (group.placement.waiting === null) return;
  for (let rank = 1; rank < group.config.candidates.length; rank++) {
    due(group.placement.waiting.since + rank * 2 * keepalive);
  }
}
