/** Prepares the start of a group that this node is likely to take. No decision depends on this. */
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { GroupHints, Offer } from "../../protocol/group_hints.ts";
import { electorateFor } from "../register/electorate.ts";
import { isFree, needsRead } from "../register/proposer.ts";
import { offerOf, requestReservation } from "../register/reserved_ballot.ts";
import { refusalEnds } from "../register/windows.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { Group } from "../state/group_state.ts";
import { needsMajority } from "../state/quorum_policy.ts";
import { isHeardByOthers } from "./placement/group_location.ts";

/** The milliseconds for the address probes, and for the start of each further group's guard. */
const LEAD = { least: 50, perGroup: 3 } as const;

/** Preparations for a start begin this many milliseconds before a silent owner is declared dead. */
export function warmUpLead({ groups }: ReadonlyState): number {
  return LEAD.least + LEAD.perGroup * (groups.size - 1);
}

/** Asks the agent to prepare the start. Returns false if that was done within half a `deadtime`. */
export function warmUp(state: ClusterState, group: Group): boolean {
  if (state.now - group.warmedUpAt < state.timing.deadtime / 2) return false;
  group.warmedUpAt = state.now;
  emit(state, { type: "warmUp", group: group.config.name });
  return true;
}

/** Prepares a start if the owner offers the group, or is about to be declared dead. */
export function warmUpAhead(state: ClusterState, group: Group): void {
  const { owner = null, epoch = 0 } = knownGroup(state, group) ?? {};
  if (group.phase !== "idle" || !group.config.candidates.includes(state.self.node)) {
    group.preparation = null;
    return;
  }
  followOffer(state, group, owner && offerOf(state, group, owner.node));
  const peer = owner && state.membership.peers.get(owner.node);
  if (peer?.liveness !== "late" || peer.lastHeard === null) return;
  if (state.now - peer.lastHeard < state.timing.deadtime - warmUpLead(state)) return;
  if (state.maintenance || !warmUp(state, group) || !needsMajority(state.config)) return;
  // A new promise would delay an owner that restarts in place, or that has only lost this node.
  const isHeld =
    refusalEnds(state, group.config.name, { ...owner!, epoch }) > 2 * warmUpLead(state);
  if (!isHeld && !isHeardByOthers(state, group, peer.node)) reserveAhead(state, group);
}

function followOffer(state: ClusterState, group: Group, offer: Offer | null): void {
  if (offer === null || !sameIncarnation(offer, state.self)) group.preparation = null;
  else if (group.preparation?.epoch !== offer.epoch) {
    group.preparation = { epoch: offer.epoch, isDone: false };
    group.warmedUpAt = -Infinity;
    emit(state, { type: "prepareHandover", group: group.config.name });
  }
}

function reserveAhead(state: ClusterState, group: Group): void {
  const register = state.registers.get(group.register)!;
  if (state.quorumSince === null || needsRead(register) || !isFree(state, register)) return;
  const electorate = electorateFor(state, group.register);
  if (electorate !== null) requestReservation(state, register, electorate);
}

/** Handles the answer to a `prepareHandover` effect. */
export function handlePrepared(state: ClusterState, name: string): void {
  const preparation = state.groups.get(name)?.preparation;
  if (!preparation) return;
  preparation.isDone = true;
  requestHeartbeat(state);
}

/** Returns the heartbeat fields for both sides of the switchovers that are being prepared. */
export function statedHandovers(state: ReadonlyState): Pick<GroupHints, "offers" | "prepared"> {
  const offers: Record<string, Offer> = {};
  const prepared: Record<string, number> = {};
  for (const [name, { handover, preparation }] of state.groups) {
    if (handover) offers[name] = handover.offer;
    if (preparation?.isDone) prepared[name] = preparation.epoch;
  }
  return Object.keys(offers).length === 0 ? { prepared } : { offers, prepared };
}
