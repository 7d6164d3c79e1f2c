/** Answers BLOCK_STATUS with the holes of a snapshot, or the ranges in which two snapshots may differ. */
import {
  BASE_ALLOCATION,
  blockStatusBytes,
  type ChunkStyle,
  encodeBlockStatusChunk,
  NBD_CMD_FLAG,
  NBD_STATE,
  type NbdNegotiated,
  type NbdRequest,
} from "../../nbd/mod.ts";
import { CHUNK_BYTES } from "../../snapshot/format.ts";
import type { SnapshotLayer } from "../../snapshot/layer.ts";
import { CHANGED_CONTEXT } from "../../snapshot/names.ts";
import { BLOCK_BYTES, EXTENT_BYTES } from "../../volume/disk/layout.ts";

/** A reply covers at most this many bytes, which limits the time needed to compute it. */
const MAX_RANGE = 2 ** 27;
/** The limit for holes, which are found faster. Each reply searches a long hole to its end again. */
const MAX_ALLOCATION_RANGE = 2 ** 30;

/** Gives the flags of a byte, and the size of the aligned unit around it that has the same flags. */
type StatusAt = (offset: number) => readonly [flags: number, unit: number];

/** Returns one chunk of the reply for each requested context. */
export function statusReplies(
  layer: SnapshotLayer,
  { contexts, style, export: { description: snapshot } }: NbdNegotiated,
  request: NbdRequest,
): Uint8Array[] {
  const wantsOne = (request.flags & NBD_CMD_FLAG.REQ_ONE) !== 0;
  const wanted = contexts.filter((_, index) => (request.contexts & (1 << index)) !== 0);
  return wanted.map(({ id, name }, index) => {
    const isAllocation = name === BASE_ALLOCATION;
    const most = isAllocation ? MAX_ALLOCATION_RANGE : MAX_RANGE;
    const end = request.offset + Math.min(request.length, most);
    const statusAt = isAllocation
      ? allocationStatus(layer.emptiness(snapshot))
      : changeStatus(layer.changes(name.slice(CHANGED_CONTEXT.length), snapshot));
    const pairs: number[] = [];
    for (let at = request.offset; at < end;) {
      const [flags, unit] = statusAt(at);
      const length = Math.min(unit - at % unit, end - at);
      if (pairs.at(-1) === flags) pairs[pairs.length - 2]! += length;
      else if (wantsOne && pairs.length > 0) break;
      else pairs.push(length, flags);
      at += length;
    }
    const count = pairs.length / 2;
    const view = new DataView(new ArrayBuffer(blockStatusBytes(count)));
    const [extents, isLast] = [Uint32Array.from(pairs), index === wanted.length - 1];
    const size = encodeBlockStatusChunk(
      view,
      0,
      request,
      id,
      extents,
      count,
      isLast,
      style as ChunkStyle,
    );
    return new Uint8Array(view.buffer, 0, size);
  });
}

function allocationStatus(isEmpty: (extent: number) => boolean): StatusAt {
  return (offset) => {
    const flags = isEmpty(Math.floor(offset / EXTENT_BYTES)) ? NBD_STATE.HOLE | NBD_STATE.ZERO : 0;
    return [flags, EXTENT_BYTES];
  };
}

/** The flag 1 marks a change. */
function changeStatus(changedBlocks: (chunk: number) => number): StatusAt {
  return (offset) => {
    const mask = changedBlocks(Math.floor(offset / CHUNK_BYTES));
    const flags = mask >> Math.floor(offset % CHUNK_BYTES / BLOCK_BYTES) & 1;
    return [flags, mask === 0 ? CHUNK_BYTES : BLOCK_BYTES];
  };
}
