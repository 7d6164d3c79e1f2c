/**
 * Sends an operation as frames. A write that is too long for one frame is split into several, all
 * with the same sequence number.
 */
import { FrameKind } from "../../wire/link_frames.ts";
import { FLAG_FUA, FLAG_PARTIAL, MAX_DATA_PAYLOAD } from "../../wire/replication.ts";
import { PEER, type VolumeContext } from "../context.ts";
import { blockSpan } from "../disk/damage_list.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { type Op, OpKind, type OpTable, PeerState, Rescue } from "../requests/operations.ts";

/** Sends the current chunk of a write, or a FLUSH, and marks the operation as sent. */
export function sendOperation(
  context: VolumeContext,
  table: OpTable,
  op: Op,
  session: number,
): void {
  const { io, header } = context;
  const seq = table.seqOf(op);
  const kind = op.frameKind;
  // A write that protocol A has acknowledged early has no buffer from which to repeat it.
  const isRepeatable = op.rescue !== Rescue.None && (op.fua || context.init.protocol !== "A");
  const isDurable = op.fua && needsDurableCopy(context, op);
  const flags = op.writes ? (isDurable ? FLAG_FUA : 0) | (isRepeatable ? FLAG_PARTIAL : 0) : 0;
  op.peer = PeerState.Sent;
  op.sentAt = context.running;
  op.frames = 1;
  if (op.isFlush) context.backlog.beginFlush(op.sentAt, seq);
  else if (op.kind !== OpKind.Write) context.backlog.addCleared(op.chunkLength);
  else if (!isDurable) {
    context.backlog.addWrite(op.sentAt, op.offset + op.chunkOffset, op.chunkLength);
  }
  if (op.kind !== OpKind.Write) {
    const offset = op.writes ? op.offset + op.chunkOffset : 0;
    const length = op.writes ? op.chunkLength : 0;
    io.sendData(PEER, header.of(kind, session, seq, offset, length, flags));
    return;
  }
  op.frames = Math.ceil(op.chunkLength / MAX_DATA_PAYLOAD);
  for (let i = 0; i < op.frames; i++) {
    const from = op.chunkOffset + i * MAX_DATA_PAYLOAD;
    const length = Math.min(MAX_DATA_PAYLOAD, op.chunkOffset + op.chunkLength - from);
    header.of(kind, session, seq, op.offset + from, length, flags);
    io.sendData(PEER, header, op.buffer, op.bufferOffset + from);
  }
}

/**
 * Like a FLUSH, FUA concerns only the members. Any other replica cannot take over before JOIN has
 * flushed its disk, and a durable write would wait there behind the data of the resync. A write to a
 * listed block must always be durable before the peer removes the entry.
 */
function needsDurableCopy({ others, damage }: VolumeContext, op: Op): boolean {
  return others.length > 0 || damage.lists(...blockSpan(op.offset, op.length));
}

/**
 * Sends a frame for a batch of blocks. A RESYNC frame takes its data from the start of the batch's
 * buffer.
 */
export function sendBlocks(
  context: VolumeContext,
  table: OpTable,
  op: Op,
  session: number,
  kind: FrameKind,
  flags: number,
  head: Uint8Array,
): void {
  op.peer = PeerState.Sent;
  op.sentAt = context.running;
  op.frames = 1;
  const buffer = kind === FrameKind.Resync ? op.buffer : -1;
  const offset = op.runs[0]! * BLOCK_BYTES;
  const length = op.blocks * BLOCK_BYTES;
  if (kind === FrameKind.Resync) context.backlog.addCopy(op.sentAt, op.runs.length / 2, length);
  const header = context.header.of(kind, session, table.seqOf(op), offset, length, flags);
  context.io.sendData(PEER, header, buffer, 0, head);
}
