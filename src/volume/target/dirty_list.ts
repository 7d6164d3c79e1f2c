/** Reports the dirty blocks of a Secondary to the Primary. */
import { MAX_DIRTY_NUMBERS } from "../../wire/replication.ts";
import { PEER, type VolumeContext } from "../context.ts";

/** Tells the Primary, in DIRTY messages, which ranges of blocks are dirty. */
export function sendDirty({ io, bitmap, layout }: VolumeContext, session: number): void {
  let runs: number[] = [];
  let block = bitmap.next(0);
  while (block >= 0) {
    const blocks = bitmap.runLength(block, layout.blocks);
    runs.push(block, blocks);
    if (runs.length === MAX_DIRTY_NUMBERS) {
      io.sendControl(PEER, { type: "DIRTY", session, runs, last: false });
      runs = [];
    }
    block = bitmap.next(block + blocks);
  }
  io.sendControl(PEER, { type: "DIRTY", session, runs, last: true });
}
