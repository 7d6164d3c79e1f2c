/**
 * The cluster core's part in shared volumes. It tells the relay where the Primary is and under which
 * epoch it may write, and tells the Primary whom to admit.
 */
import { isInstance } from "../../config/constraints/instances.ts";
import { isPrimaryGroup } from "../../config/constraints/shared.ts";
import { sameIncarnation } from "../../protocol/ballot.ts";
import {
  type Assignment,
  type AttachmentEvent,
  type AttachmentFault,
  FAULT_TEXTS,
  type RosterEntry,
  type SharingEffect,
} from "../../protocol/shared.ts";
import { requestRead } from "../register/attempts.ts";
import { emptyVersion } from "../register/era.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  logEvent,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import { type Group, isServing, type ReadonlyGroup } from "../state/group_state.ts";
import { isAlive } from "../state/peer_state.ts";
import type { Register } from "../state/register_state.ts";
import { groupsUsing } from "./conditions/followed_users.ts";
import { evictIfLost } from "./eviction.ts";
import { awaitsPrimary, handlePrerequisiteRestored, markFailed } from "./failures/failures.ts";
import { holdsLease } from "./lease/lease.ts";
import { nodeReports } from "./placement/group_location.ts";
import { answerProbe, driveProbe, isProbing } from "./primary_probe.ts";
import { endByForce } from "./stopping/stop_group.ts";

/** Emits what has changed for the attachments of each shared volume. `read` begins a wanted read. */
export function driveSharedVolumes(
  state: ClusterState,
  groups: readonly Group[],
  read: (state: ClusterState, register: Register) => void,
): void {
  for (const primary of groups) {
    if (!isPrimaryGroup(primary.config.name)) continue;
    const volume = primary.volumes[0]!.name;
    const users = groupsUsing(state, volume);
    const own = users.find(({ config }) => config.candidates.includes(state.self.node));
    if (own !== undefined) {
      const isServedRemotely = primary.phase === "idle" && mustAnswer(state, primary, volume);
      driveProbe(state, own, volume, isServedRemotely);
      const assignment = assignmentOf(state, volume, primary, own);
      emitChanged(state, volume, { type: "assign", group: own.config.name, volume, assignment });
    }
    if (!isServing(primary)) continue;
    for (const user of users) evictIfLost(state, user);
    const unread = unreadSince(state, users, primary.epochBeganAt);
    for (const register of unread) {
      requestRead(register);
      read(state, register);
    }
    if (unread.length > 0) continue;
    const roster = { volume, epoch: primary.epoch, users: users.map((it) => entryOf(state, it)) };
    emitChanged(state, volume, { type: "roster", roster });
  }
}

/** Has all assignments and rosters sent again, because a new configuration may have new relays. */
export function repeatSharing(state: ClusterState): void {
  state.sharing.clear();
}

/** Handles a report of the node's relay. */
export function handleAttachment(state: ClusterState, event: AttachmentEvent): void {
  const { node } = state.self;
  const group = groupsUsing(state, event.volume).find(({ config }) =>
    config.candidates.includes(node)
  );
  if (group === undefined) return;
  const { name } = group.config;
  if (event.type === "primaryReached") {
    answerProbe(group, event.volume);
    if (isCutOff(group, event.volume)) handlePrerequisiteRestored(state, name);
    return;
  }
  const { volume, epoch, fault } = event;
  if (epoch !== group.epoch || !isServing(group) || state.restart === "parked") return;
  const text = `${node} is stopping group ${name} by force: ${reasonOf(volume, fault)}`;
  logEvent(state, "warning", "attachment-failed", text, { volume, epoch, fault }, { group: name });
  // The other faults are no reason to avoid this node.
  if (fault === "unreachable" || fault === "crashed") {
    const [reason, resource] = [reasonOf(volume, fault), `attachment:${volume}`];
    // The ban ends when the Primary is reachable, and no retry could succeed before.
    markFailed(state, group, { code: "attachment-lost", resource, reason, retry: "never" });
  }
  // The lease ends now, so the eviction does not depend on how the stop goes.
  endByForce(state, group);
}

function reasonOf(volume: string, fault: AttachmentFault): string {
  return `attachment:${volume}: ${FAULT_TEXTS[fault]}`;
}

/** Whether the group has a ban that can end as soon as the relay reaches the Primary. */
function isCutOff({ failures: { ban: failed } }: ReadonlyGroup, volume: string): boolean {
  return failed?.resource === `attachment:${volume}` && awaitsPrimary(failed);
}

function assignmentOf(
  state: ReadonlyState,
  volume: string,
  primary: ReadonlyGroup,
  user: ReadonlyGroup,
): Assignment {
  const [served, own] = [knownGroup(state, primary), knownGroup(state, user)];
  const { config: { name: group }, epoch } = user;
  const ticket = isServing(user) && own?.epoch === epoch && sameIncarnation(own.owner, state.self)
    ? { group, epoch, incarnation: state.self.incarnation, version: own.version }
    : null;
  // All others wait for an instance, so it also gives up in maintenance mode, and if it has a quorum but
  // no lease. The grants of a minority could otherwise block its eviction.
  const mayGiveUp = ticket !== null &&
    (isInstance(group)
      ? holdsLease(state, user) || state.quorumSince !== null
      : holdsLease(state, user) && !state.maintenance);
  return {
    primary: served?.owner ? { node: served.owner.node, epoch: served.epoch } : null,
    ticket,
    mustReach: mayGiveUp && mustAnswer(state, primary, volume),
    probes: isCutOff(user, volume) || isProbing(user, volume),
  };
}

/** Whether the silence of the Primary would show that this node cannot reach it. */
function mustAnswer(state: ReadonlyState, primary: ReadonlyGroup, volume: string): boolean {
  return mayBeWaiting(state, primary) && !isStalled(state, primary, volume);
}

/**
 * Whether a Primary may be running, and waiting for this node. One recent grant is enough, because the
 * quorums of the two nodes may have only one voter in common.
 */
function mayBeWaiting(state: ReadonlyState, primary: ReadonlyGroup): boolean {
  const owner = knownGroup(state, primary)?.owner;
  if (!owner) return false;
  const peer = state.membership.peers.get(owner.node);
  if (peer === undefined) return primary.phase === "running";
  const isChanging = nodeReports(state, owner.node, "starting", primary) ||
    nodeReports(state, owner.node, "stopping", primary);
  if (isAlive(peer) && isChanging) return false;
  return [state.acceptor.granted.get(primary.config.name), ...primary.lease.seenGrants.values()]
    .some((
      seen,
    ) =>
      seen !== undefined && sameIncarnation(seen.grant, owner) &&
      state.now - seen.at < state.timing.deadtime
    );
}

/**
 * Whether the Primary's node reports that the volume's thread is blocked or has ended. Stopping the
 * users would not help, because no other node could reach the Primary either.
 */
function isStalled(state: ReadonlyState, primary: ReadonlyGroup, volume: string): boolean {
  const peer = state.membership.peers.get(knownGroup(state, primary)!.owner!.node);
  if (peer !== undefined && !isAlive(peer)) return false;
  const replica = peer ? peer.heartbeat?.replicas[volume] : state.replicas.get(volume);
  return replica?.blocked === true || replica?.replicaId === "";
}

/**
 * The registers that no quorum has shown since the Primary's epoch began. When there are none, the
 * Primary knows every epoch that an earlier Primary has admitted or ended.
 */
function unreadSince(state: ClusterState, users: readonly Group[], since: number): Register[] {
  return users.map(({ register }) => state.registers.get(register)!)
    .filter(({ known, confirmedAt }) => known === null || confirmedAt < since);
}

function entryOf(state: ReadonlyState, group: ReadonlyGroup): RosterEntry {
  const { version = emptyVersion(state), epoch = 0, owner = null } = knownGroup(state, group) ?? {};
  return { group: group.config.name, candidates: group.config.candidates, version, epoch, owner };
}

function emitChanged(state: ClusterState, volume: string, effect: SharingEffect): void {
  const [key, content] = [`${effect.type} ${volume}`, JSON.stringify(effect)];
  if (state.sharing.get(key) === content) return;
  state.sharing.set(key, content);
  emit(state, effect);
}
