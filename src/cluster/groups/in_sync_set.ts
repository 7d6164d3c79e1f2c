/**
 * The in-sync set (`upToDate` in a group's record): the replicas that may take over a volume.
 *
 * **The problem.** If every write waited for both replicas, the loss of one would stop the service.
 * If the Primary simply continued alone, the other replica could later take over without the newest
 * writes. That replica cannot know what it has missed, so a quorum must know it instead.
 *
 * **The solution.** The record lists the replicas that have every acknowledged write. The Primary
 * waits for all of them. To continue without one, it first has the voters remove it (SHRINK). To
 * add one (GROW), it does the same in reverse order: it first waits for the replica, and then asks
 * the voters.
 *
 * **An example** with the Primary a, the Secondary b, and the set {a, b}.
 * 1. Node b is cut off. A client's write reaches only the disk of a, and is not acknowledged.
 * 2. The volume requests a SHRINK. Node a and the witness choose a record with the set {a}.
 * 3. Node a acknowledges the write. If it died now, b would read that record and not take over.
 * 4. Node b returns and is resynchronized. From JOIN on, every write waits for b again
 *    (`volume/join_state.ts`).
 * 5. Node b flushes its disk and answers JOINED. A GROW restores the set {a, b}.
 *
 * **Invariants.**
 * - The replicas for which a write waits include all members of any record that may be chosen.
 *   Protocol A waits in this way only for FLUSH and FUA.
 * - Within an epoch, only the owner changes the set, one change at a time.
 * - The last member is never removed.
 * - A proposal that seems to have failed may still be chosen. Only a record with a higher version
 *   settles it, so the owner proposes an unchanged record (`confirm`) if it has no other change.
 *
 * A member is also removed if its node announces a shutdown, if its disk is an old copy, or if it
 * has been unreachable for `shrinkAfter`. Without the last rule, an idle cluster would freeze at
 * the next reboot of the witness.
 */
import { formatSeconds } from "../../base/format.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { GroupRecord, Heartbeat } from "../../protocol/messages.ts";
import { isOldCopyOf } from "../ownership/replica_eligibility.ts";
import { type ClusterState, logEvent, type ReadonlyState } from "../state/cluster_state.ts";
import { type Group, isServing, type ReadonlyGroup } from "../state/group_state.ts";
import type { MemberRequest } from "../state/lifecycle.ts";
import { isAlive, type ReadonlyPeer } from "../state/peer_state.ts";
import type { Change } from "../state/register_state.ts";
import { growChange, plainChange, shrinkChange } from "./record/record_changes.ts";
import { delaysShrink } from "./stopping/lost_replication.ts";

/**
 * Queues a volume's request to change the in-sync set. It is ignored unless this node serves the
 * volume's group in that epoch.
 */
export function requestMember(
  state: ClusterState,
  event: Extract<ClusterEvent, { type: "shrink" | "grow" }>,
): void {
  const { type, volume, replicaId, reason, epoch } = event;
  const group = state.groupOfVolume.get(volume);
  if (!group || !isServing(group) || group.epoch !== epoch) return;
  const version = event.version ?? state.registers.get(group.register)?.known?.record?.version ?? 0;
  push(group, { kind: type, volume, replicaId, reason, version, at: state.now });
}

function push(group: Group, request: MemberRequest): void {
  const requests = group.tenure!.memberRequests;
  if (request.kind === "shrink") {
    // A SHRINK cancels a queued GROW of the same replica. A GROW that was already proposed is
    // settled first.
    const waiting = requests.findIndex((each) =>
      each.kind === "grow" && each.volume === request.volume &&
      each.replicaId === request.replicaId
    );
    if (waiting >= 0) requests.splice(waiting, 1);
  }
  const same = requests.some((each) =>
    each.kind === request.kind && each.volume === request.volume &&
    each.replicaId === request.replicaId
  );
  if (!same) requests.push(request);
}

/** Returns the next change of an in-sync set to propose, or null if none is due. */
export function nextMemberChange(
  state: ClusterState,
  group: Group,
  record: GroupRecord,
): Change | null {
  watchMembers(state, group, record);
  for (let i = 0; i < group.memberRequests.length;) {
    const change = changeFor(state, group, record, group.memberRequests[i]!);
    if (change === "wait") i++;
    else if (change !== null) return change;
    else group.tenure!.memberRequests.splice(i, 1);
  }
  return null;
}

function changeFor(
  state: ClusterState,
  group: Group,
  record: GroupRecord,
  request: MemberRequest,
): Change | "wait" | null {
  const { kind, volume, replicaId, version, reason } = request;
  const members = record.volumes[volume];
  if (members === undefined) return null;
  const isMember = members.upToDate.includes(replicaId);
  const node = nodeOfReplica(state, group, request);
  const say = (text: string) =>
    logEvent(state, "info", kind, text, { replicaId, reason, epoch: record.epoch }, {
      group: group.config.name,
    });
  if (kind === "grow") {
    if (isMember || record.version !== version) return null;
    if (state.replicas.get(volume)?.sole === group.epoch) return "wait";
    const phase = holderOf(state, volume, replicaId)?.heartbeat?.phase;
    if (phase === undefined || phase === "stopping") {
      // Do not add a replica whose node is stopping or unreachable. After a short wait, propose an
      // unchanged record with a new version, which tells the volume that the replica was not added.
      const { keepalive, deadtime } = state.timing;
      const waited = state.now - request.at >= (phase === undefined ? deadtime / 2 : keepalive);
      return waited ? plainChange("confirm", record, {}) : "wait";
    }
    say(`The replica of volume ${volume} on ${node} is in sync`);
    return growChange(record, volume, replicaId);
  }
  if (!isMember) {
    // The replica is already out of the set, but the volume needs a newer record to confirm that.
    return record.version > version ? null : plainChange("confirm", record, {});
  }
  if (members.upToDate.length === 1) {
    const text =
      `The replica of volume ${volume} on ${node} cannot be marked out of sync, because it is ` +
      "the last up-to-date replica";
    logEvent(state, "error", "shrink", text, { replicaId, reason }, { group: group.config.name });
    return null;
  }
  if (delaysShrink(state, group, request)) return "wait";
  say(`Volume ${volume} is degraded: the replica on ${node} is out of sync (${reason})`);
  return shrinkChange(state, group, record, volume, replicaId);
}

function memberKey(volume: string, replicaId: string): string {
  return `${volume}/${replicaId}`;
}

/** Records the current time for each replica that a peer's heartbeat lists. */
export function recordSeenReplicas(state: ClusterState, heartbeat: Heartbeat): void {
  for (const group of state.groups.values()) {
    for (const { name } of group.volumes) {
      const replica = heartbeat.replicas[name];
      if (replica) group.memberSeen.set(memberKey(name, replica.replicaId), state.now);
    }
  }
}

/**
 * Requests the removal of members that are shutting down, have been unreachable for `shrinkAfter`,
 * or have an old copy of their disk.
 */
function watchMembers(state: ClusterState, group: Group, record: GroupRecord): void {
  for (const { name } of group.volumes) {
    const own = state.replicas.get(name);
    const upToDate = record.volumes[name]?.upToDate ?? [];
    // The last member cannot be removed. If it is on another node, the owner waits for that node to
    // return.
    if (upToDate.length < 2) continue;
    for (const replicaId of upToDate) {
      if (replicaId === own?.replicaId) continue;
      const holder = holderOf(state, name, replicaId);
      const seen = Math.max(
        group.epochBeganAt,
        group.memberSeen.get(memberKey(name, replicaId)) ?? 0,
      );
      // If both nodes are shutting down, the peer waits for this node and its replica stays in
      // sync.
      const reason = holder?.heartbeat?.phase === "stopping" && state.phase !== "stopping"
        ? `${holder.node} is shutting down`
        : own && holder && isOldCopyOf(holder.heartbeat!.replicas[name]!, own)
        ? `the disk on ${holder.node} is an old copy`
        : state.now - seen >= state.timing.shrinkAfter
        ? `unreachable for ${formatSeconds(state.now - seen)}`
        : null;
      if (reason === null) continue;
      const { version } = record;
      push(group, { kind: "shrink", volume: name, replicaId, reason, version, at: state.now });
    }
  }
}

function holderOf(
  state: ReadonlyState,
  volume: string,
  replicaId: string,
): ReadonlyPeer | undefined {
  for (const peer of state.membership.peers.values()) {
    if (isAlive(peer) && peer.heartbeat?.replicas[volume]?.replicaId === replicaId) return peer;
  }
  return undefined;
}

/** The node of a replica, for messages. A replica that is not the local one is the peer's. */
function nodeOfReplica(state: ReadonlyState, group: ReadonlyGroup, request: MemberRequest): string {
  const { self, replicas } = state;
  if (replicas.get(request.volume)?.replicaId === request.replicaId) return self.node;
  const volume = group.volumes.find(({ name }) => name === request.volume);
  return volume?.replicas.find(({ node }) => node !== self.node)?.node ?? "another node";
}
