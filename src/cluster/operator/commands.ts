/**
 * Administrators' commands: standby, move, cleanup, maintenance and push. Each command changes a
 * record, so it can be run on any node and survives restarts. The affected node acts on the chosen
 * record.
 */
import { startTimeOf, stopTimeOf } from "../../config/constraints/resource_times.ts";
import { layoutOf } from "../../protocol/layout.ts";
import { migrationOf } from "../../protocol/migration.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import { requestText } from "../../protocol/wording.ts";
import { forgetGroupFailures } from "../groups/failures/failures.ts";
import { OFFER_TIMEOUT_MS } from "../groups/migration/migration_source.ts";
import { plainChange } from "../groups/record/record_changes.ts";
import { electorateFor } from "../register/electorate.ts";
import { isFree, needsRead, startChange } from "../register/proposer.ts";
import { countVotes, hasQuorum } from "../register/quorum.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  knownGroup,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import type { Group, ReadonlyGroup } from "../state/group_state.ts";
import { needsMajority } from "../state/quorum_policy.ts";
import { expectsFence } from "../voters/fencing.ts";
import { confirmOff, forceQuorum, promote } from "./forced.ts";
import { hold } from "./hold.ts";
import { confirmEndWithOwners } from "./maintenance.ts";
import { move, unmove } from "./move.ts";
import { clusterChange, ensureCurrent, stillWaiting } from "./progress.ts";
import { push } from "./push.ts";
import { shutDown } from "./shutdown.ts";
import { standby } from "./standby.ts";
import { stopOrStart } from "./stop.ts";
import { affectedGroups } from "../../config/constraints/group_transition.ts";
import { TEST_TIMEOUT_MS } from "../groups/target_tests.ts";

/**
 * The minimum milliseconds that a command waits for a quorum, which is enough for an agent that has
 * just started.
 */
const QUORUM_TIMEOUT_MS = 3000;

/** Queues a command with its deadline. A `commandDone` effect answers it later. */
export function handleCommand(state: ClusterState, id: number, command: OperatorCommand): void {
  const { deadtime } = state.timing;
  let timeout = 10 * deadtime + 5000;
  const isSwitchover = command.type === "move" || command.type === "standby" && command.on;
  if (isSwitchover) timeout += TEST_TIMEOUT_MS;
  // A group that cannot start on its target returns before the command is answered.
  const trips = isSwitchover ? 2 : 1;
  for (const group of movedBy(state, command)) {
    for (const each of group.config.resources) {
      timeout += trips * (stopTimeOf(each, group.usedVolumes) + startTimeOf(each));
    }
    const migration = migrationOf(group.config);
    if (migration !== undefined) timeout += OFFER_TIMEOUT_MS + migration.timeout;
  }
  const known = Object.fromEntries(
    Object.entries(command).map(([key, value]) => [key, `${value}`]),
  );
  // `hold` is an internal command, and the restart that needs it has already been logged.
  logEvent(
    state,
    command.type === "hold" ? "debug" : "info",
    "command",
    `An administrator requested ${requestText(command)}`,
    known,
  );
  const deadline = state.now + timeout;
  const textOf = (each: OperatorCommand) => JSON.stringify({ ...each, basis: undefined });
  state.commands.push({
    id,
    firstId: state.commands.find((each) => textOf(each.command) === textOf(command))?.firstId ?? id,
    command,
    at: state.now,
    deadline,
    target: null,
    recorded: false,
    emptied: null,
    switchover: { legs: [], hopeAt: state.now, failure: null },
    proposed: false,
    endsMaintenance: false,
    noQuorumSince: null,
    hopeAt: state.now,
    cleanups: null,
    wants: null,
    waitsFor: null,
    lineage: null,
    announcement: { at: -Infinity, confirmed: new Map() },
  });
}

/** Returns the groups that a command may stop or start, whose timeouts extend its deadline. */
function movedBy(
  { groups, file, pushed }: ReadonlyState,
  command: OperatorCommand,
): ReadonlyGroup[] {
  if (command.type === "push" && file !== null) {
    const affected = affectedGroups(pushed, file.config);
    const [before, after] = [layoutOf(pushed), layoutOf(file.config)];
    return [...groups.values()].filter(({ config: { name } }) =>
      affected.has(name) || before[name]!.some((each) => !after[name]!.includes(each))
    );
  }
  const endsMaintenance = command.type === "maintenance" && !command.on && !command.force;
  if (command.type === "standby" || endsMaintenance) return [...groups.values()];
  if (!("group" in command) || command.type === "unmove" || command.type === "cleanup") return [];
  const { placed = [], earlier = [] } = groups.get(command.group)?.constraints ?? {};
  return [...new Set([...placed, ...earlier])].flatMap((name) => groups.get(name) ?? []);
}

/** Advances all pending commands, and removes those that have been answered. */
export function driveCommands(state: ClusterState): void {
  for (let i = 0; i < state.commands.length;) {
    const pending = state.commands[i]!;
    if (advance(state, pending)) state.commands.splice(i, 1);
    else i++;
  }
}

/** Advances one command, and returns whether it has been answered. */
function advance(state: ClusterState, pending: PendingCommand): boolean {
  const progress = progressOf(state, pending);
  if (progress !== "waiting" && "done" in progress) {
    const { id } = pending;
    const { error } = progress;
    emit(state, error ? { type: "commandDone", id, error } : { type: "commandDone", id });
    return true;
  }
  pending.wants = progress === "waiting" ? null : progress.register;
  if (progress !== "waiting") {
    const register = state.registers.get(progress.register)!;
    const electorate = electorateFor(state, progress.register);
    if (electorate && isFree(state, register) && !needsRead(register)) {
      pending.proposed = true;
      startChange(state, register, electorate, progress.change);
    }
  }
  if (state.now < pending.deadline && !trackLackOfQuorum(state, pending)) return false;
  const { votes, needed, expected } = countVotes(state);
  const error = votes >= needed && pending.waitsFor !== null
    ? stillWaiting(pending.waitsFor)
    : votes < needed
    ? `no quorum (${votes} of ${expected} votes, ${needed} needed)` +
      (pending.proposed
        ? ". The request may still take effect when more nodes are online"
        : ", so nothing was changed. Repeat the command when more nodes are online") +
      quorumRemedy(state)
    : "the request did not finish in time, but it is recorded or still in progress. Run " +
      '"bascule status" to follow it';
  emit(state, { type: "commandDone", id: pending.id, error });
  return true;
}

/** How an operator can supply the missing votes. */
function quorumRemedy({ config, membership, pair, self }: ReadonlyState): string {
  const [peer] = membership.peers.keys();
  return needsMajority(config) || !pair.joint
    ? `. If the other nodes are permanently lost, run "bascule quorum force" on ${self.node}`
    : `. If ${peer} is powered off, run "bascule confirm-off ${peer}" on ${self.node} first`;
}

/**
 * Whether a command has waited too long for a quorum. It keeps waiting if a fence may provide one,
 * or if it needs none.
 */
function trackLackOfQuorum(state: ClusterState, pending: PendingCommand): boolean {
  if (hasQuorum(state) || expectsFence(state)) {
    pending.noQuorumSince = null;
    return false;
  }
  pending.noQuorumSince ??= state.now;
  const waited = state.now - pending.noQuorumSince;
  const { type } = pending.command;
  return type !== "promote" && type !== "forceQuorum" && type !== "shutdown" &&
    waited >= Math.max(QUORUM_TIMEOUT_MS, 2 * state.timing.deadtime);
}

function progressOf(state: ClusterState, pending: PendingCommand): Progress {
  const { command } = pending;
  switch (command.type) {
    case "standby":
      return standby(state, pending, command);
    case "move":
      return withRecord(
        state,
        pending,
        command,
        (group) => move(state, pending, group, command.to),
      );
    case "unmove":
      return withRecord(state, pending, command, (group) => unmove(state, pending, group));
    case "maintenance":
      return maintenance(state, pending, command);
    case "push":
      return push(state, pending, command);
    case "cleanup":
      return withRecord(state, pending, command, (group) => cleanup(state, pending, group));
    case "stop":
    case "start":
      return withGroup(state, command.group, (group) => stopOrStart(state, pending, group));
    case "hold":
      return hold(state, pending);
    case "shutdown":
      return shutDown(state, pending, command);
    case "confirmOff":
      return confirmOff(state, pending, command.node);
    case "forceQuorum":
      return forceQuorum(state, pending);
    case "promote":
      return withGroup(state, command.group, (group) => promote(state, pending, group));
  }
}

function withGroup(
  state: ClusterState,
  name: string,
  then: (group: Group) => Progress,
): Progress {
  const group = state.groups.get(name);
  if (group) return then(group);
  const names = [...state.groups.keys()].join(", ");
  return { done: true, error: `there is no group ${name}; the configuration has ${names}` };
}

/** Continues once the group's record is at least as new as the command. */
function withRecord(
  state: ClusterState,
  pending: PendingCommand,
  command: { readonly group: string },
  then: (group: Group) => Progress,
): Progress {
  return withGroup(state, command.group, (group) => {
    if (!ensureCurrent(state, group.register, pending)) return "waiting";
    return then(group);
  });
}

function maintenance(
  state: ClusterState,
  pending: PendingCommand,
  { on, force }: Extract<OperatorCommand, { type: "maintenance" }>,
): Progress {
  const record = knownCluster(state);
  if (!ensureCurrent(state, "cluster", pending) || record === null) return "waiting";
  if (record.maintenance === on) return { done: true };
  const objection = on || force ? null : confirmEndWithOwners(state, pending);
  return objection ?? clusterChange("maintenance", record, { maintenance: on });
}

function cleanup(state: ClusterState, pending: PendingCommand, group: Group): Progress {
  const record = knownGroup(state, group);
  if (record === null) {
    forgetGroupFailures(group);
    requestHeartbeat(state);
    return { done: true };
  }
  const cleanups = record.cleanups ?? 0;
  pending.cleanups ??= cleanups + 1;
  if (cleanups >= pending.cleanups) return { done: true };
  const change = plainChange("cleanup", record, { cleanups: cleanups + 1 });
  return { register: group.register, change };
}
