/** Reads and repairs blocks on the local medium, in either role. */
import { count } from "../../base/format.ts";
import { Repair } from "../../wire/integrity_frames.ts";
import { EIO, type VolumeContext } from "../context.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import type { BufferHandle } from "../types.ts";

/** Consecutive blocks, and the place of their data in a buffer. All numbers count bytes. */
export interface Piece {
  readonly offset: number;
  readonly length: number;
  readonly buffer: BufferHandle;
  readonly at: number;
}

/** Returns the tag for an I/O request that a change of the role must wait for. */
function tracked(context: VolumeContext, done: (errno: number) => void): number {
  context.dataIoBegan();
  return context.callbacks.tag((errno) => {
    done(errno);
    context.dataIoEnded();
  });
}

/** Reads past the page cache. */
export function readPiece(context: VolumeContext, piece: Piece, done: (ok: boolean) => void): void {
  const { offset, length, buffer, at } = piece;
  context.io.read(tracked(context, (errno) => done(errno === 0)), offset, length, buffer, at, true);
}

/** Without a limit, a scrub would rewrite all of a disk that accepts writes but reads nothing. */
const MOST_FUTILE_REPAIRS = 100;

const REASONS = {
  [Repair.Unreadable]: "its disk could not read them",
  [Repair.Corrupt]: "its disk returned data that did not match the checksum",
  [Repair.Outdated]: "they had missed a write",
};

/**
 * Writes the other replica's data durably, and reads it back into the buffer. `done` is told whether
 * the disk has retained it, and is also called after a failure of the disk. No activity log entry is
 * needed, because a torn repair leaves the blocks no worse than they were.
 */
export function rewrite(
  context: VolumeContext,
  piece: Piece,
  why: Repair,
  done: (isRetained: boolean) => void,
): void {
  const { io, node, peerNode } = context;
  const { offset, length, buffer, at } = piece;
  const blocks = length / BLOCK_BYTES;
  const sums = () => io.sums(buffer, at / BLOCK_BYTES + blocks).crcs.slice(-blocks).join();
  const [expected, what] = [sums(), `${count(blocks, "block")} at offset ${offset}`];
  const readBack = (isReadable: boolean) => {
    if (context.failure !== null) return done(false);
    const isRetained = isReadable && sums() === expected;
    context.futileRepairs = isRetained ? 0 : context.futileRepairs + 1;
    if (!isRetained && (why === Repair.Outdated || why === Repair.Chosen)) {
      // The blocks would leave the damage list, and the disk could return their old content.
      context.fail(`the repair of ${what} was not retained`, EIO);
    } else if (context.futileRepairs > MOST_FUTILE_REPAIRS) {
      context.fail(`${context.futileRepairs} repairs in a row were not retained`, EIO, true);
    } else if (!isRetained) {
      const text = `the disk of ${node} did not retain the repair of ${what}. Replace that disk`;
      context.readFailed(text, { offset });
    } else if (why !== Repair.Chosen) {
      context.countErrors("repairedBlocks", blocks);
      const text = `rewrote ${what} on ${node} with the data of ${peerNode}, because `;
      const rule = why === Repair.Corrupt ? "corruption-repaired" : "read-repaired";
      const level = why === Repair.Corrupt ? "warning" : "info";
      const isNews = why !== Repair.Corrupt || context.corruption.takeLogTurn(context.now);
      if (isNews) context.logEvent(level, rule, text + REASONS[why], { offset, bytes: length });
    }
    done(isRetained);
  };
  const tag = tracked(context, (errno) => {
    if (errno !== 0) context.fail(`rewriting ${what} failed`, errno);
    if (context.failure === null) readPiece(context, piece, readBack);
    else done(false);
  });
  if (why === Repair.Corrupt) context.countErrors("corruptBlocks", blocks);
  // Snapshots share these blocks, and need the repair as much as the volume does.
  const restores = why === Repair.Unreadable || why === Repair.Corrupt;
  if (!restores) context.bitmap.stamps.remove(offset, length);
  io.write(tag, offset, length, buffer, at, true, restores);
}

/** Lets the snapshot layer keep the local data before an administrator's choice overwrites it. */
export function keepRejected(context: VolumeContext, proceed: () => void): void {
  const { superblock } = context;
  if (context.io.layer === undefined) return proceed();
  superblock.ensure({ overwritten: superblock.value.audit?.period ?? 0 }, () => {
    if (context.io.layer === undefined) proceed();
    else context.io.layer.beforeRepair(proceed);
  });
}

/**
 * Distinguishes a dead disk from one with bad sectors. It reads distant blocks until one succeeds.
 * `done` receives the blocks that failed, or is told that the test could not be made.
 */
export function probeDisk(
  context: VolumeContext,
  done: (result: "works" | "dead" | "untested", failed: readonly number[]) => void,
): void {
  const { io, layout: { blocks } } = context;
  const places = [0, Math.floor(blocks / 2), blocks - 1];
  const buffer = io.acquire(BLOCK_BYTES);
  if (buffer < 0) return done("untested", []);
  const attempt = (index: number) => {
    const tag = context.callbacks.tag((errno) => {
      if (errno !== 0 && context.isUsable && index + 1 < places.length) return attempt(index + 1);
      io.release(buffer);
      if (!context.isUsable) done("untested", []);
      else done(errno === 0 ? "works" : "dead", places.slice(0, index));
    });
    io.read(tag, places[index]! * BLOCK_BYTES, BLOCK_BYTES, buffer, 0, true);
  };
  attempt(0);
}
