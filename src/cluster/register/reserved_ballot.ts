/**
 * Reserves the ballot of a take that is about to be proposed. The voters make their promises durable
 * in advance, so that they can answer the take's PREPARE without waiting for their disks.
 *
 * The take still runs both phases with all their checks. An additional promise is always safe,
 * because it only makes a voter refuse more.
 */
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { Offer } from "../../protocol/group_hints.ts";
import type { Accept, Ballot } from "../../protocol/messages.ts";
import {
  type ClusterState,
  groupOfRegister,
  isClusterRecord,
  type ReadonlyState,
  sendTo,
} from "../state/cluster_state.ts";
import type { ReadonlyGroup } from "../state/group_state.ts";
import type { Electorate, Register } from "../state/register_state.ts";
import { nextBallot, reserveBallot } from "./attempts.ts";

/** The successor that `owner` has named for the group, or null. */
export function offerOf(state: ReadonlyState, group: ReadonlyGroup, owner: string): Offer | null {
  if (owner === state.self.node) return group.handover?.offer ?? null;
  const offers = state.membership.peers.get(owner)?.heartbeat?.offers;
  return offers && Object.hasOwn(offers, group.config.name) ? offers[group.config.name]! : null;
}

/**
 * If an accepted value is a release whose proposer has named a successor, returns the ballot that
 * the voter should promise to that successor.
 */
export function reserveForSuccessor(
  state: ClusterState,
  { register, ballot, proposal: { value } }: Accept,
): Ballot | null {
  const group = groupOfRegister(state, register);
  if (!group || isClusterRecord(value) || value.owner !== null) return null;
  const offer = offerOf(state, group, ballot.node);
  if (offer?.epoch !== value.epoch) return null;
  const next = { n: ballot.n + 1, node: offer.node, incarnation: offer.incarnation };
  if (sameIncarnation(next, state.self)) reserveBallot(state.registers.get(register)!, next);
  return next;
}

/** Asks the voters to promise the ballot of this node's next operation. */
export function requestReservation(
  state: ClusterState,
  register: Register,
  { voters, votersVersion, era }: Electorate,
): void {
  const ballot = nextBallot(state, register);
  reserveBallot(register, ballot);
  const under = era === undefined ? { votersVersion } : { votersVersion, era };
  for (const { node } of voters) {
    sendTo(state, node, { type: "PREPARE", register: register.name, ...under, ballot });
  }
}
