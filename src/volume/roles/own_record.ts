/** Applies a Primary's own record, which may change the epoch, the in-sync set and its generation. */
import type { VolumeContext } from "../context.ts";
import { sameList } from "../history/record_update.ts";
import { adoption } from "../history/own_writes.ts";
import type { ActivityLog } from "../requests/activity_log.ts";
import type { Requests } from "../requests/client_queue.ts";
import type { SourceLink } from "../source/source_link.ts";
import type { ReplicaCommand } from "../types.ts";

/** The command that passes a group's record to one of its volumes. */
export type RecordCommand = Extract<ReplicaCommand, { type: "record" }>;

interface Parts {
  readonly log: ActivityLog;
  readonly requests: Requests;
  readonly source: SourceLink;
}

/**
 * Applies a record of the current epoch. Its generation is made durable before any write is
 * acknowledged under the new in-sync set. If no other node has the record, only that generation
 * shows the peer that this replica was written without it.
 */
export function applyOwnRecord(
  context: VolumeContext,
  parts: Parts,
  command: RecordCommand,
  done: () => void,
): void {
  const { superblock, resumed } = context;
  const change = adoption(context, command.record.generation);
  context.resumed = false;
  const follow = (): void => {
    if (context.role === "Primary") adoptInSyncSet(context, parts, command);
    if (resumed) parts.source.recordChanged();
    done();
  };
  if (change.generations === superblock.value.generations) follow();
  else superblock.update(change, follow);
}

/**
 * Adopts the record's in-sync set, which determines the replicas that writes must reach from now
 * on.
 */
function adoptInSyncSet(context: VolumeContext, parts: Parts, command: RecordCommand): void {
  const { superblock, init } = context;
  const { generation, upToDate } = command.record;
  const own = superblock.value;
  const isKnown = command.version === context.version && sameList(upToDate, context.upToDate);
  context.version = command.version;
  context.upToDate = upToDate;
  context.stepJoin({ type: "record", version: command.version, upToDate });
  const alone = context.isOnlyMember && context.joining === null;
  const sole = alone
    ? (own.sole?.epoch === context.epoch ? own.sole : { epoch: context.epoch, bootId: init.bootId })
    : context.joining !== null
    ? own.sole
    : null;
  const pending = own.pending === generation ? null : own.pending;
  if (pending !== own.pending || sole !== own.sole || !sameList(upToDate, own.upToDate)) {
    superblock.update({ pending, upToDate, sole }, () => {
      context.changed = true;
      parts.requests.updateFrozen();
    });
  }
  if (isKnown) return;
  context.updateMembers();
  context.logEvent("debug", "record", "applied the current in-sync set", {
    epoch: command.epoch,
    version: command.version,
    upToDate: upToDate.join(" "),
  });
  parts.source.recordChanged();
}

/**
 * Moves a Primary to a new epoch without interrupting clients. It was serving an earlier agent's
 * epoch under the `sole` mark, so no other node can have served in between. The session of the old
 * epoch is closed, and a GROW of that epoch can no longer be chosen.
 */
export function continueInNewEpoch(
  context: VolumeContext,
  parts: Parts,
  command: RecordCommand,
  done: () => void,
): void {
  const { superblock, init, replicaId } = context;
  const { source, requests, log } = parts;
  const { epoch, version, record } = command;
  const own = superblock.value;
  const alone = record.upToDate.length === 1 && record.upToDate[0] === replicaId;
  source.replaced();
  superblock.update({
    epoch,
    ...adoption(context, record.generation),
    pending: own.pending === record.generation ? null : own.pending,
    upToDate: record.upToDate,
    sole: alone ? { epoch, bootId: init.bootId } : null,
  }, () => {
    source.stop();
    context.epoch = epoch;
    context.resumed = false;
    context.version = version;
    context.upToDate = record.upToDate;
    context.stepJoin({ type: "ended" });
    context.changed = true;
    context.updateMembers();
    const text = `${context.node} remains Primary in a new epoch`;
    context.logEvent("info", "moved-on", text, { epoch, version });
    // The peer may since have lost, in a power failure, the writes that it acknowledged in the old
    // epoch.
    log.markUnflushedDirty();
    if (context.hasPeer) source.begin();
    requests.updateFrozen();
    done();
  });
}
