/**
 * A voter's windows: the periods in which it refuses to take a group away from a node. A window
 * lasts `deadtime`. A hold is a longer window, in which the owner's agent can restart in place.
 */
import type { NodeIncarnation, RegisterName, Takes } from "../../protocol/messages.ts";
import { type ClusterState, emit } from "../state/cluster_state.ts";
import { reserve } from "./reservations.ts";

/** The longest window that is given beyond deadtime, in milliseconds. */
export const HOLD = 3750;

/** Nobody else takes the group from this node for so long. A window is never shortened. */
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

/** The window is the node's, whichever run is named: what an earlier one started runs until its lease ends. */
function windowEnd(state: ClusterState, group: string, { node }: NodeIncarnation): number {
  return state.acceptor.windows.get(group)?.get(node) ?? -Infinity;
}

/**
 * Why this voter may not let anybody take a group from that node now; null if it may. `taker` may be
 * the same node: a newer run of a node proves that the older one ended.
 */
export function refusesTakes(
  state: ClusterState,
  register: RegisterName,
  takes: Takes,
  taker: string,
): "granted" | "restarted" | null {
  if (taker === takes.node) return null;
  const { acceptor, now } = state;
  if (now < acceptor.restartedUntil) return "restarted";
  return now < windowEnd(state, register.slice("group:".length), takes) ? "granted" : null;
}

/** Milliseconds until this voter lets this node take the group, if nothing is granted meanwhile. */
export function refusalEnds(state: ClusterState, group: string, takes: Takes): number {
  return takes.node === state.self.node ? 0 : refusalLasts(state, group, takes);
}

/** Milliseconds until this voter lets anybody but the last owner take the group. */
export function refusalLasts(state: ClusterState, group: string, takes: Takes): number {
  const end = Math.max(windowEnd(state, group, takes), state.acceptor.restartedUntil);
  return Math.max(0, end - state.now);
}

/** The window for an owner that asks for this one. A hold is given once a restart of this voter would know of it. */
export function windowFor(state: ClusterState, asked = 0): number {
  const { acceptor: { hold }, timing: { deadtime }, shutdown } = state;
  const length = Math.min(asked, HOLD);
  if (length <= deadtime || shutdown !== null) return deadtime;
  keepHold(state);
  return hold.file === "durable" ? length : deadtime;
}

/** Milliseconds after which every lease has ended that rests on an earlier list of voters. */
export function newcomerWindow({ timing: { deadtime }, config }: ClusterState): number {
  return config.cluster.quorum === "majority" ? Math.max(deadtime, HOLD) : deadtime;
}

/** A voter that is new in the list does not know whom its predecessor granted what, nor for how long. */
export function refuseAsNewcomer(state: ClusterState): void {
  const { acceptor, now, timing: { deadtime } } = state;
  const length = newcomerWindow(state);
  acceptor.restartedUntil = Math.max(acceptor.restartedUntil, now + length);
  if (length > deadtime) keepHold(state);
}

function keepHold(state: ClusterState): void {
  const { hold } = state.acceptor;
  hold.until = state.now + HOLD;
  if (hold.file !== "absent") return;
  hold.file = "asked";
  emit(state, { type: "keepHold", length: HOLD });
}

/** The answer to `keepHold`. */
export function handleHoldKept({ acceptor: { hold } }: ClusterState, durable: boolean): void {
  hold.file = durable ? "durable" : "absent";
}

/** With the last hold goes what tells the next run of it. */
export function forgetHold(state: ClusterState): void {
  const { hold } = state.acceptor;
  if (hold.file !== "durable" || state.now < hold.until) return;
  hold.file = "absent";
  emit(state, { type: "keepHold", length: 0 });
}
