/** Applies a Primary's own record, which may change the epoch, the in-sync set and its generation. */
import type { VolumeContext } from "../context.ts";
import { sameList } from "../history/learned.ts";
import { adoption } from "../history/own_writes.ts";
import type { ActivityLog } from "../requests/activity_log.ts";
import type { Requests } from "../requests/client_queue.ts";
import type { SourceLink } from "../source/source_link.ts";
import type { VolumeOrder } from "../types.ts";

/** The command that passes a group's record to one of its volumes. */
export type RecordOrder = Extract<VolumeOrder, { type: "record" }>;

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
export function followOwnRecord(
  context: VolumeContext,
  parts: Parts,
  order: RecordOrder,
  done: () => void,
): void {
  const { superblock, resumed } = context;
  const change = adoption(context, order.record.generation);
  context.resumed = false;
  const follow = (): void => {
    if (context.role === "Primary") adopt(context, parts, order);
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
function adopt(context: VolumeContext, parts: Parts, order: RecordOrder): void {
  const { superblock, init } = context;
  const { generation, upToDate } = order.record;
  const own = superblock.value;
  const told = order.version === context.version && sameList(upToDate, context.upToDate);
  context.version = order.version;
  context.upToDate = upToDate;
  context.stepJoin({ type: "record", version: order.version, upToDate });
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
      parts.requests.review();
    });
  }
  if (told) return;
  context.countMembers();
  context.note("debug", "record", "applied the current in-sync set", {
    epoch: order.epoch,
    version: order.version,
    upToDate: upToDate.join(" "),
  });
  parts.source.recordChanged();
}

/**
 * Moves a Primary to a new epoch without interrupting clients. It was serving an earlier agent's
 * epoch under the `sole` mark, so no other node can have served in between. The session of the old
 * epoch is closed, and a GROW of that epoch can no longer be chosen.
 */
export function moveOn(
  context: VolumeContext,
  parts: Parts,
  order: RecordOrder,
  done: () => void,
): void {
  const { superblock, init, replicaId } = context;
  const { source, requests, log } = parts;
  const { epoch, version, record } = order;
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
    context.countMembers();
    const text = `${context.node} remains Primary in a new epoch`;
    context.note("info", "moved-on", text, { epoch, version });
    // The peer may since have lost, in a power failure, the writes that it acknowledged in the old
    // epoch.
    log.spillAll();
    if (context.hasPeer) source.begin();
    requests.review();
    done();
  });
}
