/**
 * The target of a live migration. The memory of a paused guest matches its disks only if no guest has
 * run since it was copied. The copy is therefore resumed only if the source has reported `sent`, and
 * this node has taken the very next epoch. In every other case it is destroyed.
 */
import { type MigrationEvent, migrationOf } from "../../../protocol/migration.ts";
import { ownEra } from "../../register/era.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../../state/group_state.ts";
import { type Arrival, isUnderWay } from "../../state/migration_state.ts";
import { MAX_REASON_LENGTH } from "../placement/facts.ts";
import { departureOf, hintsOf } from "./migration_hints.ts";
import { handleSent } from "./migration_source.ts";

/** Accepts an offer, follows the source's reports, and discards a copy that cannot be resumed. */
export function driveArrival(state: ClusterState, group: Group): void {
  const { phase, config: { name }, migration: { arrival } } = group;
  if (arrival === null) return acceptOffer(state, group);
  if (arrival.step === "discarding" || phase === "starting" || phase === "stopping") return;
  if (phase === "running") return void (group.migration.arrival = null);
  const stated = hintsOf(state, arrival.from).departures?.[name];
  const departure = stated?.id === arrival.id ? stated : undefined;
  if (arrival.step === "prepared" && departure?.step === "sent") arrival.step = "complete";
  const reason = againstKeeping(state, group, arrival, isUnderWay(departure));
  if (reason === null) return;
  const text = `${state.self.node} is discarding its paused copy of ${name}, because ${reason}`;
  const level = arrival.step === "complete" ? "warning" : "info";
  logEvent(state, level, "migration-discarded", text, { from: arrival.from }, { group: name });
  arrival.step = "discarding";
  requestHeartbeat(state);
  emit(state, { type: "migration", action: "discard", group: name, id: arrival.id });
}

function acceptOffer(state: ClusterState, group: Group): void {
  const { config, phase, leftoverEpoch } = group;
  if (migrationOf(config) === undefined || phase !== "idle" || leftoverEpoch !== null) return;
  if (state.shutdown || state.restart || !config.candidates.includes(state.self.node)) return;
  const departure = departureOf(state, group);
  if (departure?.step !== "offered" || departure.to !== state.self.node) return;
  const { id, epoch } = departure;
  const from = knownGroup(state, group)!.owner!.node;
  group.migration.arrival = { id, from, era: ownEra(state), epoch, step: "preparing" };
  emit(state, { type: "migration", action: "prepare", group: config.name, id });
}

function againstKeeping(
  state: ReadonlyState,
  group: ReadonlyGroup,
  arrival: Arrival,
  isExpected: boolean,
): string | null {
  const record = knownGroup(state, group);
  const isTaken = group.phase === "taken";
  if (arrival.step === "resuming") return "the group did not start";
  if (ownEra(state) !== arrival.era || record?.epoch !== arrival.epoch + (isTaken ? 1 : 0)) {
    return "the guest may have run on another node since it was copied";
  }
  if (arrival.step === "complete") {
    if (state.shutdown) return "the agent is shutting down";
    return record?.stopped ? "the group was stopped" : null;
  }
  // A release can become known before the heartbeat that reports `sent`.
  const isOverdue = isTaken && state.now - group.epochBeganAt >= state.timing.deadtime;
  return isExpected && !isOverdue ? null : `${arrival.from} has not completed the migration`;
}

/** Whether a group that was taken may start now. If its guest has arrived, the start resumes it. */
export function admitStart(
  state: ClusterState,
  { config, migration: { arrival } }: Group,
): boolean {
  if (arrival?.step !== "complete") return arrival === null;
  arrival.step = "resuming";
  emit(state, { type: "migration", action: "accept", group: config.name, id: arrival.id });
  return true;
}

/** The shell has finished a step of a migration, on the source or on the target. */
export function handleMigration(state: ClusterState, event: MigrationEvent): void {
  const group = state.groups.get(event.group);
  if (group === undefined) return;
  if (event.action === "send") return handleSent(state, group, event);
  const { arrival } = group.migration;
  if (arrival?.id !== event.id) return;
  requestHeartbeat(state);
  if (event.action === "discard") group.migration.arrival = null;
  else if (arrival.step === "preparing") {
    arrival.step = "prepared";
    if (event.error !== undefined) arrival.refusal = event.error.slice(0, MAX_REASON_LENGTH);
  }
}
