/**
 * The source of a live migration. A migration only delays a release that was decided as usual: the
 * owner offers the guest, sends it when the target is ready, and then stops and releases the group.
 * The guest arrives paused, so the leases alone decide where it runs. `migration_target.ts` decides
 * whether the paused copy may be resumed.
 *
 * A node sends one guest at a time. Guests that share the bandwidth would all be throttled, and might
 * all exceed their time limit. Each migration also occupies one of libvirt's few worker threads.
 */
import { formatSeconds } from "../../../base/format.ts";
import type { Rule } from "../../../explanations/rules.ts";
import type { Decision } from "../../../protocol/decision.ts";
import type { GroupRecord } from "../../../protocol/messages.ts";
import { type MigrationEvent, migrationOf } from "../../../protocol/migration.ts";
import { serving } from "../../ownership/decide.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import { type Group, isAdoptable, type ReadonlyGroup } from "../../state/group_state.ts";
import { type Departure, isActive, isUnderWay } from "../../state/migration_state.ts";
import type { Change } from "../../state/register_state.ts";
import { setDecision } from "../placement/current_decision.ts";
import { gatherGroupFacts, MAX_REASON_LENGTH } from "../placement/facts.ts";
import { plainChange } from "../record/record_changes.ts";
import { beginStop } from "../stopping/stop_group.ts";
import { describeDeparture, hintsOf, requestsFor } from "./migration_hints.ts";

/** Moves that are not worth a reboot of the guest. Any other move stops it if the migration fails. */
const OPTIONAL: readonly Rule[] = ["moved", "standby", "failback"];
/** The time after which a failed migration is repeated without a command, in milliseconds. */
export const RETRY_AFTER = 300_000;
/** How long the target may take to prepare, in milliseconds. */
export const OFFER_TIMEOUT_MS = 30_000;
/** How long the source leaves the released group to the target, in deadtimes. */
const TAKE_PATIENCE = 3;

/** Returns the decision to act on. A release to another node begins a migration and waits for it. */
export function withMigration(state: ClusterState, group: Group, decision: Decision): Decision {
  const { phase, migration: { departure } } = group;
  if (departure === null && migrationOf(group.config) === undefined) return decision;
  if (departure?.step === "sent") {
    const waits = state.now - departure.since < TAKE_PATIENCE * state.timing.deadtime;
    return waits && decision.action === "take" ? describeDeparture(departure) : decision;
  }
  const isLive = decision.action === "release" && !knownGroup(state, group)?.stopped &&
    migrationOf(group.config) !== undefined && !isCold(state, group, decision.to);
  if (isUnderWay(departure) && !(isLive && decision.to === departure!.to)) {
    cancel(state, group, `the move was cancelled, or ${departure!.to} can no longer run the group`);
  }
  if (group.migration.departure?.step === "queued") {
    offerInTurn(state, group, group.migration.departure);
  }
  if (isUnderWay(group.migration.departure)) return describeDeparture(group.migration.departure!);
  if (!isLive) return decision;
  if (failureStands(state, group, decision)) {
    return OPTIONAL.includes(decision.why.rule)
      ? describeDeparture(group.migration.departure!)
      : decision;
  }
  if (decision.to === undefined || phase === "taken" && !isAdoptable(group)) return decision;
  if (phase !== "running" || state.restart !== null) return serving(gatherGroupFacts(state, group));
  return describeDeparture(enqueue(state, group, decision, decision.to));
}

function isCold(state: ReadonlyState, group: ReadonlyGroup, to: string | undefined): boolean {
  return to !== undefined && requestsFor(state, group).some(({ coldTo }) => coldTo === to);
}

/**
 * A new command, another target or the passing of time justifies another attempt. Time does not while
 * a command is waiting for other guests, because that command would never end.
 */
function failureStands(state: ReadonlyState, group: ReadonlyGroup, { to, why }: Decision): boolean {
  const failed = group.migration.departure;
  if (failed === null) return false;
  const requests = requestsFor(state, group);
  if (requests.some(({ id }) => !failed.answers?.includes(id))) return false;
  if (why.rule === "moved" && knownGroup(state, group)?.version !== failed.version) return false;
  const isDue = requests.length === 0 && state.now - failed.since >= RETRY_AFTER;
  return to === undefined || to === failed.to && !isDue;
}

function enqueue(state: ClusterState, group: Group, decision: Decision, to: string): Departure {
  const { epoch, config: { name } } = group;
  const id = `${state.self.incarnation}/${epoch}/${++group.migration.departures}`;
  logEvent(state, "info", decision.why.rule, decision.why.text, decision.why.known, {
    group: name,
  });
  offerInTurn(state, group, advance(state, group, { id, epoch, to, decision, step: "queued" }));
  return group.migration.departure!;
}

function offerInTurn(state: ClusterState, group: Group, queued: Departure): void {
  if (state.groups.values().some(({ migration: { departure } }) => isActive(departure))) return;
  const [{ to }, { name }] = [queued, group.config];
  logEvent(
    state,
    "info",
    "migrating",
    `Migrating ${name} from ${state.self.node} to ${to}`,
    { to },
    {
      group: name,
    },
  );
  advance(state, group, { ...queued, step: "offered" });
}

function advance(
  state: ClusterState,
  group: Group,
  next: Omit<Departure, "since" | "version">,
): Departure {
  const version = knownGroup(state, group)?.version ?? 0;
  const wasSending = group.migration.departure?.step === "sending";
  group.migration.departure = { ...next, since: state.now, version };
  requestHeartbeat(state);
  // To the runner, a guest that has left looks like one that has crashed.
  const on = next.step === "sending";
  if (on || wasSending && group.search === null) {
    emit(state, { type: "deferStarts", group: group.config.name, on });
  }
  return group.migration.departure;
}

/** Follows the target's answers and the time limits. */
export function driveDeparture(state: ClusterState, group: Group): void {
  const { config: { name }, migration: { departure } } = group;
  if (departure === null) return;
  const { id, to, step } = departure;
  const stated = hintsOf(state, to).arrivals?.[name];
  const answer = stated?.id === id ? stated : undefined;
  const elapsed = state.now - departure.since;
  const limit = migrationOf(group.config)?.timeout ?? Infinity;
  const isRunning = group.phase === "running" && group.epoch === departure.epoch;
  if (step === "sent") {
    if (answer === undefined || group.epoch !== departure.epoch) group.migration.departure = null;
  } else if (!isRunning) {
    cancel(state, group, "the group is stopping");
    if (step === "sending") fail(state, group, "the group is stopping");
    group.migration.departure = null;
  } else if (step === "failed") {
    // The reason for a move can disappear for a moment, for example with the quorum.
    const isOver = group.placement.decision.why.rule === "serving" &&
      elapsed >= state.timing.deadtime;
    if (isOver && requestsFor(state, group).length === 0) group.migration.departure = null;
  } else if (step === "queued") {
    if (elapsed < limit || OPTIONAL.includes(departure.decision.why.rule)) return;
    fail(state, group, `it waited ${formatSeconds(limit)} (migrate_timeout) for other migrations`);
  } else if (step === "sending") {
    if (answer === undefined) cancel(state, group, `${to} is unreachable or has restarted`);
    else if (elapsed >= limit) {
      cancel(state, group, `it did not finish within ${formatSeconds(limit)} (migrate_timeout)`);
    }
  } else if (answer?.refusal !== undefined) {
    fail(state, group, `${to} cannot receive the guest: ${answer.refusal}`);
  } else if (answer !== undefined) {
    advance(state, group, { ...departure, step: "sending" });
    emit(state, { type: "migration", action: "send", group: name, id, to });
  } else if (elapsed >= OFFER_TIMEOUT_MS) {
    fail(state, group, `${to} was not ready within ${formatSeconds(OFFER_TIMEOUT_MS)}`);
  }
}

/** The target keeps its copy until the shell has answered, because it may be the only one by then. */
function cancel(state: ClusterState, group: Group, reason: string): void {
  const departure = group.migration.departure!;
  if (departure.reason !== undefined) return;
  if (departure.step !== "sending") return fail(state, group, reason);
  group.migration.departure = { ...departure, reason };
  emit(state, { type: "migration", action: "cancel", group: group.config.name, id: departure.id });
}

function fail(state: ClusterState, group: Group, reason: string): void {
  const departure = group.migration.departure!;
  const [{ to }, { name }] = [departure, group.config];
  const text = `The live migration of ${name} from ${state.self.node} to ${to} failed: ${reason}`;
  logEvent(state, "warning", "migration-failed", text, { to }, { group: name });
  advance(state, group, {
    ...departure,
    step: "failed",
    reason: reason.slice(0, MAX_REASON_LENGTH),
    answers: requestsFor(state, group).filter(({ coldTo }) => coldTo !== to).map(({ id }) => id),
  });
}

/** The shell has finished sending the guest. */
export function handleSent(state: ClusterState, group: Group, { id, error }: MigrationEvent): void {
  const { config: { name }, migration: { departure } } = group;
  if (departure?.id !== id || departure.step !== "sending" || group.phase !== "running") return;
  if (error !== undefined) return fail(state, group, departure.reason ?? error);
  const { to } = departure;
  const tookMs = Math.round(state.now - departure.since);
  const text = `The memory of ${name} was copied to ${to} in ${formatSeconds(tookMs, 1)}`;
  logEvent(state, "info", "migrated", text, { to, tookMs }, { group: name });
  setDecision(group, departure.decision);
  // The guest is paused, so the stop does not wait for the groups that are ordered after it.
  beginStop(state, group, `the guest has migrated to ${to}`);
  advance(state, group, { ...departure, step: "sent" });
}

/** Withdraws a `move` whose migration has failed, so that the guest does not move unexpectedly later. */
export function abandonedMove(
  state: ReadonlyState,
  group: ReadonlyGroup,
  record: GroupRecord,
): Change | null {
  const { departure } = group.migration;
  if (departure?.step !== "failed" || departure.version !== record.version) return null;
  if (record.wanted !== departure.to || isCold(state, group, departure.to)) {
    return null;
  }
  const { wanted: _wanted, ...rest } = record;
  return plainChange("unmove", rest, {});
}
