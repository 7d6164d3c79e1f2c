/**
 * A voter's windows: the periods in which it refuses to take a group away from a node. A window
 * lasts `deadtime`. A hold is a longer window, in which the owner's agent can restart in place.
 */
import type { NodeIncarnation, RegisterName, Takes } from "../../protocol/messages.ts";
import type { HoldState } from "../state/acceptor_state.ts";
import { type ClusterState, emit, type ReadonlyState } from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { needsMajority } from "../state/quorum_policy.ts";
import { reserve } from "./reservations.ts";

/** The maximum length of a hold, in milliseconds. It applies only if it exceeds `deadtime`. */
export const HOLD = 3750;

/**
 * Refuses takes of the group from the owner's node for `length` milliseconds. An open window is
 * never shortened.
 */
export function openWindow(
  state: ClusterState,
  group: string,
  owner: NodeIncarnation,
  length: number,
): void {
  const { acceptor: { windows }, now } = state;
  if (!windows.has(group)) windows.set(group, new Map());
  const end = Math.max(windowEnd(state, group, owner), now + length);
  windows.get(group)!.set(owner.node, end);
  reserveWindow(state, length);
  reserve(state, group, owner.node, now + length);
}

/**
 * Returns the end of a node's window. The incarnation is ignored, because resources that a previous
 * agent process started keep running until its lease expires.
 */
function windowEnd(state: ReadonlyState, group: string, { node }: NodeIncarnation): number {
  return state.acceptor.windows.get(group)?.get(node) ?? -Infinity;
}

/**
 * Returns the reason why this voter must refuse a take now, or null. A take by the owner's own node
 * is always allowed, because a newer agent process proves that the previous one has ended.
 */
export function refusesTakes(
  state: ReadonlyState,
  register: RegisterName,
  takes: Takes,
  taker: string,
): "granted" | "restarted" | null {
  if (taker === takes.node) return null;
  const { acceptor, now } = state;
  if (now < acceptor.restartedUntil) return "restarted";
  return now < windowEnd(state, register.slice("group:".length), takes) ? "granted" : null;
}

/**
 * Returns the milliseconds until the local voter allows this node to take the group, assuming no
 * further grants.
 */
export function refusalEnds(state: ReadonlyState, group: string, takes: Takes): number {
  return takes.node === state.self.node ? 0 : refusalLasts(state, group, takes);
}

/**
 * Returns the milliseconds until this voter allows a node other than the last owner to take the
 * group.
 */
export function refusalLasts(state: ReadonlyState, group: string, takes: Takes): number {
  const end = Math.max(windowEnd(state, group, takes), state.acceptor.restartedUntil);
  return Math.max(0, end - state.now);
}

/**
 * Returns the length of the window to grant when `asked` is requested. A hold is granted only once
 * it is durable, so that this voter honours it after a restart.
 */
export function prepareWindow(state: ClusterState, asked = 0): number {
  const { timing: { deadtime }, shutdown } = state;
  const length = Math.min(asked, HOLD);
  if (length <= deadtime || shutdown !== null) return deadtime;
  return keepHold(state) ? length : deadtime;
}

/** Milliseconds after which every lease has ended that rests on an earlier list of voters. */
export function newcomerWindow(
  { timing, config }: ReadonlyState,
  deadtime = timing.deadtime,
): number {
  return needsMajority(config) ? Math.max(deadtime, HOLD) : deadtime;
}

/** Returns the longest window that this voter or a live peer may still have open. */
export function longestWindow({ acceptor, membership }: ReadonlyState): number {
  const stated = membership.peers.values().filter(isAlive)
    .map(({ heartbeat }) => heartbeat?.timing?.longest ?? 0);
  return Math.max(acceptor.hold.stored, ...stated);
}

/**
 * Makes a newly listed voter refuse takes for a while, because it does not know which grants its
 * predecessor gave.
 */
export function refuseAsNewcomer(state: ClusterState): void {
  const { deadtime } = state.timing;
  const length = newcomerWindow(state);
  refuseTakesFor(state, length);
  if (length > deadtime) keepHold(state);
}

function keepHold(state: ClusterState): boolean {
  state.acceptor.hold.until = state.now + HOLD;
  return reserveWindow(state, HOLD);
}

/** Creates the state of the hold file, which contains `stored`, for a starting agent. */
export function createHold(now: number, deadtime: number, stored: number): HoldState {
  const until = stored > deadtime ? now + Math.min(stored, HOLD) : 0;
  return { stored, writing: null, retryAt: 0, needed: new Map([[stored, now + stored]]), until };
}

/** Makes the hold file cover a window that begins now, and returns whether it already does. */
export function reserveWindow({ acceptor: { hold }, now }: ClusterState, length: number): boolean {
  hold.needed.set(length, now + length);
  return hold.stored >= length;
}

/** Lengthens the open windows and a refusal of all takes, if `deadtime` is about to increase. */
export function extendWindows({ acceptor, timing, now }: ClusterState, deadtime: number): void {
  if (deadtime <= timing.deadtime) return;
  const extended = (end: number) => end > now ? Math.max(end, now + deadtime) : end;
  acceptor.restartedUntil = extended(acceptor.restartedUntil);
  for (const ends of acceptor.windows.values()) {
    for (const [node, end] of ends) ends.set(node, extended(end));
  }
}

/** Keeps the hold file at the length of the longest window that may be open. */
export function driveHoldFile(state: ClusterState): void {
  const { acceptor: { hold }, now } = state;
  let length = state.timing.deadtime;
  for (const [each, until] of hold.needed) {
    if (until <= now) hold.needed.delete(each);
    else length = Math.max(length, each);
  }
  if (length === hold.stored || hold.writing !== null || now < hold.retryAt) return;
  // A crash during the write may leave either length.
  hold.stored = Math.min(hold.stored, length);
  hold.writing = length;
  emit(state, { type: "keepHold", length });
}

/** Handles the result of the `keepHold` effect, which writes the hold file. */
export function handleHoldKept(state: ClusterState, durable: boolean): void {
  const { hold } = state.acceptor;
  if (durable) hold.stored = hold.writing!;
  else hold.retryAt = state.now + state.timing.keepalive;
  hold.writing = null;
}

/** Refuses all takes for `length` milliseconds, because the voter may not know of every lease. */
export function refuseTakesFor({ acceptor, now }: ClusterState, length: number): void {
  acceptor.restartedUntil = Math.max(acceptor.restartedUntil, now + length);
}

/** Closes the windows of one group, or of all groups. */
export function closeWindows({ acceptor }: ClusterState, group?: string): void {
  if (group === undefined) acceptor.windows.clear();
  else acceptor.windows.delete(group);
}
