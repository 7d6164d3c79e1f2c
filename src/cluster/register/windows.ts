/**
 * A voter's windows: the periods in which it refuses to take a group away from a node. A window
 * lasts `deadtime`. A hold is a longer window, in which the owner's agent can restart in place.
 */
import type { NodeIncarnation, RegisterName, Takes } from "../../protocol/messages.ts";
import { type ClusterState, emit, type ReadonlyState } from "../state/cluster_state.ts";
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
  const { acceptor: { hold }, timing: { deadtime }, shutdown } = state;
  const length = Math.min(asked, HOLD);
  if (length <= deadtime || shutdown !== null) return deadtime;
  keepHold(state);
  return hold.file === "durable" ? length : deadtime;
}

/** Milliseconds after which every lease has ended that rests on an earlier list of voters. */
export function newcomerWindow({ timing: { deadtime }, config }: ReadonlyState): number {
  return needsMajority(config) ? Math.max(deadtime, HOLD) : deadtime;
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

function keepHold(state: ClusterState): void {
  const { hold } = state.acceptor;
  hold.until = state.now + HOLD;
  if (hold.file !== "absent") return;
  hold.file = "asked";
  emit(state, { type: "keepHold", length: HOLD });
}

/** Handles the result of the `keepHold` effect, which writes the hold file. */
export function handleHoldKept({ acceptor: { hold } }: ClusterState, durable: boolean): void {
  hold.file = durable ? "durable" : "absent";
}

/** Removes the hold file once the last hold has expired. */
export function forgetHold(state: ClusterState): void {
  const { hold } = state.acceptor;
  if (hold.file !== "durable" || state.now < hold.until) return;
  hold.file = "absent";
  emit(state, { type: "keepHold", length: 0 });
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
