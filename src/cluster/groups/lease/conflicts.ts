/**
 * Handles a resource that another node has in a different group. See `register/reservations.ts`.
 */
import type { Config } from "../../../config/types.ts";
import type { Reservation } from "../../../protocol/config_hints.ts";
import { digestOf, layoutOf } from "../../../protocol/layout.ts";
import { awaitedStop } from "../../register/remnants.ts";
import {
  conflictingReservation,
  fileOf,
  rivalOfRemnants,
  sharedResource,
} from "../../register/reservations.ts";
import type { ReadonlyState } from "../../state/cluster_state.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive } from "../../state/peer_state.ts";
import { decidesApart } from "../../state/quorum_policy.ts";

/**
 * Describes the conflict that prevents a node from running a group, or returns null. The text
 * follows the node's name.
 */
export function conflictAt(state: ReadonlyState, node: string, group: string): string | null {
  const file = fileOf(state, node);
  const reservation = conflictingReservation(state, file, group);
  if (reservation === null) return null;
  const digest = sharedResource(reservation, file!, group);
  const resource = state.config.groups.flatMap(({ resources }) => resources)
    .find((each) => digestOf(each) === digest)?.id ?? "one of its resources";
  if (reservation.remnant) {
    return `would run ${resource} a second time, and waits for ${awaitedStop(state, reservation)}`;
  }
  return `would run ${resource} a second time, because ${reservation.node} has a different ` +
    `configuration file and may be running it in group ${reservation.group} (run "bascule apply" ` +
    "on the node that has the correct file)";
}

/** A group that has only been taken has nothing frozen that a lease could thaw. */
function obstacleToLease(state: ReadonlyState, group: ReadonlyGroup): Reservation | null {
  const { name } = group.config;
  return conflictingReservation(state, fileOf(state, state.self.node), name) ??
    (group.phase === "taken" ? null : rivalOfRemnants(state, name));
}

/**
 * Whether a conflict denies this node a lease. A valid lease is kept, because the other node then
 * gains none. Both nodes can hold one only in `survivor` mode, where the node whose name sorts
 * later yields, except to remnants.
 */
export function isHeldBack(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const isLeased = group.lease.until > state.now;
  if (isLeased && !decidesApart(state.config)) return false;
  const reservation = obstacleToLease(state, group);
  if (isLeased && reservation?.remnant) return false;
  return reservation !== null && (!isLeased || reservation.node < state.self.node);
}

/**
 * Whether a group that is held back has waited long enough, and must leave this node. Of two nodes
 * that took their groups at the same moment, the later name leaves first. A group that has been
 * started waits longer than one that has not.
 */
export function mustGiveWay(state: ReadonlyState, group: ReadonlyGroup): boolean {
  if (group.lease.frozenSince === null || state.maintenance) return false;
  const reservation = obstacleToLease(state, group);
  if (reservation === null) return false;
  const deadtimes = (group.phase === "taken" ? 0 : 3) +
    (reservation.node < state.self.node ? 0 : 1);
  return state.now - group.lease.frozenSince >= deadtimes * state.timing.deadtime;
}

/**
 * Whether a group has a resource that it lacked when this node last ran it, or that another group
 * had last. Without a quorum the node cannot learn whether that resource runs elsewhere.
 */
export function hasGainedResource(
  state: ReadonlyState,
  { config: { name } }: ReadonlyGroup,
): boolean {
  const file = fileOf(state, state.self.node)!;
  const { reservations } = state.acceptor;
  const own = reservations.findLast(({ group, node }) => group === name && node === file.node);
  return file.layout[name]!.some((resource) => {
    const last = reservations.findLast(({ resources }) => resources.includes(resource));
    return own?.resources.includes(resource) === false ||
      last !== undefined && sharedResource(last, file, name) === resource;
  });
}

/** A reservation that keeps a running group from being changed as a pushed file says; null: none. */
export function reservationAgainst(state: ReadonlyState, config: Config): Reservation | null {
  const file = { node: state.self.node, config: config.hash, layout: layoutOf(config) };
  const own = [...state.groups.values()].filter(({ phase, config: { name } }) =>
    phase !== "idle" && !state.transition.groups.get(name)?.stops
  );
  const granted = grantedElsewhere(state);
  return own.map(({ config: { name } }) =>
    conflictingReservation(state, file, name) ??
      granted.find((each) => sharedResource(each, file, name) !== undefined)
  ).find(Boolean) ?? null;
}

/**
 * The reservations that recent leases imply. The local voter need not be among those that grant a
 * lease, and it never is for a group that this node's file lacks.
 */
function grantedElsewhere(state: ReadonlyState): Reservation[] {
  const seen = [...state.groups.values()].flatMap(({ lease, config: { name: group } }) =>
    [...lease.seenGrants.values()].filter(({ at }) => state.now - at < state.timing.deadtime)
      .map(({ grant: { node } }) => ({ group, node }))
  );
  const asked = [...state.membership.peers.values()].filter(isAlive).flatMap((
    { node, heartbeat },
  ) => Object.keys(heartbeat?.asks ?? {}).map((group) => ({ group, node })));
  return [...seen, ...asked].flatMap(({ group, node }) => {
    const file = node === state.self.node ? null : fileOf(state, node);
    if (file === null || !Object.hasOwn(file.layout, group)) return [];
    return [{ group, node, config: file.config, resources: file.layout[group]! }];
  });
}
