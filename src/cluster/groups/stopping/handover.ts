/**
 * The owner's preparation for a switchover, during which the group keeps serving. The owner names its
 * successor in heartbeats, waits until that node has prepared its start, and then flushes the cached
 * data. Each step has a time limit, and no guarantee depends on any of them.
 */
import type { Rule } from "../../../explanations/rules.ts";
import type { Decision } from "../../../protocol/decision.ts";
import { migrationOf } from "../../../protocol/migration.ts";
import { rankReceivers } from "../../ownership/candidates.ts";
import { abandonEarlyPrepare } from "../../register/proposer.ts";
import {
  type ClusterState,
  emit,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import { type Group, isLeaving, type ReadonlyGroup } from "../../state/group_state.ts";
import { transition } from "../../state/lifecycle.ts";
import { isAlive } from "../../state/peer_state.ts";
import { gatherFacts } from "../placement/facts.ts";
import { groupsNamed } from "../placement/group_location.ts";

/** The longest wait for the successor, in milliseconds. All groups may be moving at once. */
const PATIENCE = { least: 200, perGroup: 5 } as const;
/** The longest flush, in milliseconds. The stops write the rest, under their own timeouts. */
export const MAX_FLUSH_MS = 5_000;

/** The reasons for which a group moves although it is serving its clients. */
const UNHURRIED: readonly Rule[] = ["moved", "standby", "failback", "makes-room", "leaves-battery"];

/** The node that should prepare for the group, or undefined if the group must stop at once. */
export function successorFor({ why, to }: Decision): string | undefined {
  return UNHURRIED.includes(why.rule) ? to : undefined;
}

/** The node that will probably take the group when this agent shuts down. */
export function successorAtShutdown(
  state: ReadonlyState,
  group: ReadonlyGroup,
): string | undefined {
  if (group.phase !== "running" || state.shutdown?.plan?.action === "battery") return undefined;
  return rankReceivers(gatherFacts(state, group)).find(({ against }) => against === null)?.node;
}

/** Begins the preparation for a group that is about to stop. */
export function beginHandover(state: ClusterState, group: Group, to: string): void {
  const peer = state.membership.peers.get(to);
  // A guest that has migrated is already paused.
  if (peer === undefined || migrationOf(group.config)) return;
  if (group.phase !== "running" || group.service?.kind !== "all") return;
  group.lastHandover = {
    to,
    epoch: group.epoch,
    offer: { node: to, incarnation: peer.incarnation, epoch: group.epoch },
    step: "offered",
    until: state.now + PATIENCE.least + PATIENCE.perGroup * state.groups.size,
  };
  requestHeartbeat(state);
  driveHandover(state, group);
}

/** Ends the current step if it is complete, or its time is up. */
export function driveHandover(state: ClusterState, group: Group): void {
  const { handover, config: { name } } = group;
  if (handover === null) return;
  const isFutile = state.maintenance || hasLostSuccessor(state, group);
  if (isFutile && !state.shutdown) return cancelSwitchover(state, group);
  if (handover.step === "done") return;
  if (group.lease.frozenSince !== null || group.isStoppingByForce) return endHandover(group);
  if (prolongsOutage(state, group)) return endHandover(group);
  const isBusy = handover.step === "flushing" || awaitsSuccessor(state, group);
  if (isBusy && state.now < handover.until) return;
  if (handover.step === "flushing" || group.volumes.length === 0) return endHandover(group);
  handover.step = "flushing";
  handover.until = state.now + MAX_FLUSH_MS;
  emit(state, { type: "flush", group: name, epoch: group.epoch });
}

/**
 * Other groups may already have reacted to the move of a group with constraints. Such a move is
 * therefore cancelled only by the loss of the whole node, which cancels theirs too.
 */
function hasLostSuccessor(state: ReadonlyState, group: ReadonlyGroup): boolean {
  if (group.heldStopReason === null && group.phase !== "running") return false;
  const { against, objection } = rankReceivers(gatherFacts(state, group))
    .find(({ node }) => node === group.handover!.to) ?? {};
  return group.constraints.isTied
    ? objection?.code === "unreachable" || objection?.code === "stopping"
    : group.heldStopReason !== null && Boolean(against);
}

/** Keeps a group that is still serving, because its successor would not start it. */
function cancelSwitchover(state: ClusterState, group: Group): void {
  if (group.phase !== "running" && group.heldStopReason === null) return endHandover(group);
  abandonHandover(group);
  transition(group, { type: "cancelStop" });
  abandonEarlyPrepare(state.registers.get(group.register)!);
  requestHeartbeat(state);
}

/** Lets the stop proceed, because the data has been flushed or the group no longer serves. */
export function endHandover({ handover }: Group): void {
  if (handover !== null) handover.step = "done";
}

/** Withdraws the offer. A stop then waits neither for this preparation nor for any other. */
export function abandonHandover(group: Group): void {
  group.lastHandover = null;
}

/** Whether a colocation constraint makes a group that no longer serves wait for this one. */
function prolongsOutage(state: ReadonlyState, { constraints }: ReadonlyGroup): boolean {
  return groupsNamed(state, constraints.placed).some((other) =>
    isLeaving(other) ? other.handover === null : other.placement.decision.why.rule === "awaits-room"
  );
}

/** Whether a group keeps serving. Groups that move together share one outage, so each waits for all. */
export function awaitsHandover(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return group.handover !== null && group.lease.frozenSince === null &&
    group.related.some((name) => (state.groups.get(name)!.handover?.step ?? "done") !== "done");
}

function awaitsSuccessor(state: ReadonlyState, { handover, config }: ReadonlyGroup): boolean {
  if (handover === null) return false;
  const { offer } = handover;
  const peer = state.membership.peers.get(offer.node);
  return !!peer && isAlive(peer) && peer.heartbeat?.prepared?.[config.name] !== offer.epoch;
}
