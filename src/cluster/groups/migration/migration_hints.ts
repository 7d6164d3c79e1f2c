/** What the nodes tell each other about live migrations. */
import type { Decision } from "../../../protocol/decision.ts";
import {
  type MigrationHints,
  migrationOf,
  type MoveRequest,
  type StatedArrival,
  type StatedDeparture,
} from "../../../protocol/migration.ts";
import { none, wait } from "../../ownership/decision.ts";
import { ownEra } from "../../register/era.ts";
import { knownGroup, type ReadonlyState } from "../../state/cluster_state.ts";
import type { PendingCommand } from "../../state/command_state.ts";
import type { DeepReadonly } from "../../state/deep_readonly.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive } from "../../state/peer_state.ts";

/** The keys of the next heartbeat. */
export function statedMigrations(state: ReadonlyState): MigrationHints {
  const departures: [string, StatedDeparture][] = [];
  const arrivals: [string, StatedArrival][] = [];
  for (const [name, { migration: { departure, arrival } }] of state.groups) {
    if (departure !== null) {
      const { decision: _decision, since: _since, version: _version, ...stated } = departure;
      departures.push([name, stated]);
    }
    if (arrival === null || arrival.step === "preparing" || arrival.step === "discarding") continue;
    const { id, refusal } = arrival;
    arrivals.push([name, refusal === undefined ? { id } : { id, refusal }]);
  }
  const moveRequests = ownRequests(state);
  return {
    ...(departures.length > 0 && { departures: Object.fromEntries(departures) }),
    ...(arrivals.length > 0 && { arrivals: Object.fromEntries(arrivals) }),
    ...(moveRequests.length > 0 && { moveRequests }),
  };
}

/** The latest hints of a peer that is reachable and in the same era. */
export function hintsOf(state: ReadonlyState, node: string): MigrationHints {
  const peer = state.membership.peers.get(node);
  const heartbeat = peer !== undefined && isAlive(peer) ? peer.heartbeat : null;
  return heartbeat !== null && (heartbeat.era ?? 0) === ownEra(state) ? heartbeat : {};
}

/** The migration that the group's owner reports for its current epoch. */
export function departureOf(
  state: ReadonlyState,
  group: ReadonlyGroup,
): StatedDeparture | undefined {
  const record = knownGroup(state, group);
  if (!record?.owner) return undefined;
  const departure = record.owner.node === state.self.node
    ? group.migration.departure
    : hintsOf(state, record.owner.node).departures?.[group.config.name];
  return departure?.epoch === record.epoch ? departure : undefined;
}

/** The pending commands of all nodes that would move the group away from this node. */
export function requestsFor(
  state: ReadonlyState,
  { config: { name } }: ReadonlyGroup,
): MoveRequest[] {
  const others = [...state.membership.peers.keys()]
    .flatMap((node) => hintsOf(state, node).moveRequests ?? []);
  return [...ownRequests(state), ...others]
    .filter(({ group, node }) => group === name || node === state.self.node);
}

/** The error for a command whose migration of this group has failed, or null. */
export function migrationError(
  state: ReadonlyState,
  group: ReadonlyGroup,
  pending: DeepReadonly<PendingCommand>,
): string | null {
  const departure = departureOf(state, group);
  if (!departure?.answers?.includes(requestId(state, pending))) return null;
  const { name } = group.config;
  return `the live migration of ${name} to ${departure.to} failed, so the group stays on ` +
    `${knownGroup(state, group)!.owner!.node}: ${departure.reason}. Repeat the command, or run ` +
    `"bascule move ${name} --cold" to shut the guest down and boot it on another node`;
}

/** The decision that a migration stands for, as `status` and `explain` show it. */
export function describeDeparture({ step, to, reason }: StatedDeparture): Decision {
  const verb = step === "queued" ? "is queued for migration" : "is migrating";
  return step === "failed"
    ? none("migration-postponed", `The live migration to ${to} failed: ${reason}`, { to })
    : wait("migrating", `The virtual machine ${verb} to ${to}`, { to });
}

function ownRequests(state: ReadonlyState): MoveRequest[] {
  const migrates = (group?: ReadonlyGroup) => group !== undefined && migrationOf(group.config);
  const distinct = state.commands.filter(({ firstId }, index, all) =>
    all.findIndex((each) => each.firstId === firstId) === index
  );
  return distinct.flatMap((pending): MoveRequest[] => {
    const { command } = pending;
    const id = requestId(state, pending);
    if (command.type === "move" && migrates(state.groups.get(command.group))) {
      // A command that is about to be refused must not shut the guest down.
      if (pending.target === null) return [];
      return [{ id, group: command.group, ...(command.cold && { coldTo: pending.target }) }];
    }
    // Until the flag is recorded, the owner may still be learning that an earlier standby has been taken back.
    const isStandby = command.type === "standby" && command.on && pending.recorded;
    return isStandby && state.groups.values().some(migrates) ? [{ id, node: command.node }] : [];
  });
}

function requestId({ self }: ReadonlyState, { firstId }: DeepReadonly<PendingCommand>): string {
  return `${self.node}/${self.incarnation}/${firstId}`;
}
