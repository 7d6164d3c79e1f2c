/** Answers BLOCK_STATUS with the ranges in which two snapshots may differ. */
import {
  blockStatusBytes,
  type ChunkStyle,
  encodeBlockStatusChunk,
  NBD_CMD_FLAG,
  type NbdNegotiated,
  type NbdRequest,
} from "../../nbd/mod.ts";
import { CHUNK_BYTES } from "../../snapshot/format.ts";
import type { SnapshotLayer } from "../../snapshot/layer.ts";
import { CHANGED_CONTEXT } from "../../snapshot/names.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";

/** A reply covers at most this many bytes, which limits the time needed to compute it. */
const MAX_RANGE = 2 ** 27;

/** Returns one chunk of the reply for each requested context. The flag 1 marks a changed extent. */
export function changeReplies(
  layer: SnapshotLayer,
  { contexts, style, export: { description: snapshot } }: NbdNegotiated,
  request: NbdRequest,
): Uint8Array[] {
  const end = request.offset + Math.min(request.length, MAX_RANGE);
  const wanted = contexts.filter((_, index) => (request.contexts & (1 << index)) !== 0);
  return wanted.map(({ id, name }, index) => {
    const changedBlocks = layer.changes(name.slice(CHANGED_CONTEXT.length), snapshot);
    const pairs: number[] = [];
    for (let at = request.offset; at < end;) {
      const mask = changedBlocks(Math.floor(at / CHUNK_BYTES));
      const unit = mask === 0 ? CHUNK_BYTES : BLOCK_BYTES;
      const length = Math.min(unit - at % unit, end - at);
      const flags = mask >> Math.floor(at % CHUNK_BYTES / BLOCK_BYTES) & 1;
      if (pairs.at(-1) === flags) pairs[pairs.length - 2]! += length;
      else pairs.push(length, flags);
      at += length;
    }
    const count = (request.flags & NBD_CMD_FLAG.REQ_ONE) === 0 ? pairs.length / 2 : 1;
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
