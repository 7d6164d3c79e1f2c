/**
 * Handles a Primary whose disk stops responding while its peer is in sync. The disk is considered
 * failed, and `on_io_error` determines how the group continues.
 *
 * Requests that the kernel already holds may complete late or never, and may modify the disk or a
 * buffer until then. So nothing waits for them, no further requests go to the disk, late
 * completions are ignored, and a READ receives its data in a different buffer. The replica is
 * usable again only after it is reopened, which requires the kernel to have released the disk.
 */

import { Detach, type VolumeContext } from "./context.ts";
import { isWalk, type Walks } from "./copying/walks.ts";
import type { FlushPath } from "./requests/flush.ts";
import { type Op, OpKind, OpState, type OpTable } from "./requests/operations.ts";
import type { ReadPath } from "./requests/read.ts";
import type { WritePath } from "./requests/write.ts";

/** The errno with which abandoned I/O is completed. */
const ETIMEDOUT = 110;

/**
 * The fraction of `diskTimeout` that the local disk is still given after the peer's disk has proved
 * to work. Both may be on shared storage that has just recovered, and the peer's may merely have
 * responded first.
 */
const GRACE_FRACTION = 0.1;

/** A disk that completes no request for this many milliseconds is reported. */
export const UNRESPONSIVE_MS = 10_000;

/** Whether requests are waiting for a disk that does not respond. */
export function isUnresponsive({ diskStalledFor, hung }: VolumeContext): boolean {
  return diskStalledFor >= UNRESPONSIVE_MS && !hung;
}

/**
 * The components that may be waiting for the disk, and the link to the peer that can replace it.
 */
export interface HungDiskParts {
  readonly table: OpTable;
  readonly reads: ReadPath;
  readonly writes: WritePath;
  readonly flushes: FlushPath;
  readonly walks: Walks;
  /** See `DetachLink`. */
  readonly source: { readonly isPeerInSync: boolean };
}

/**
 * Called periodically with the time for which the disk has completed none of its outstanding I/O.
 * After `diskTimeout`, abandons that I/O if the peer's disk can take over. This also applies to a
 * disk that has already failed and been detached.
 */
export function handleDiskTimeout(
  context: VolumeContext,
  parts: HungDiskParts,
  milliseconds: number,
): void {
  const { init: { diskTimeout }, role, failure, hung, detach } = context;
  const grace = GRACE_FRACTION * diskTimeout;
  const wasUnresponsive = isUnresponsive(context);
  context.diskStalledFor = milliseconds;
  if (isUnresponsive(context) !== wasUnresponsive) context.changed = true;
  if (milliseconds < diskTimeout - grace) context.stallWhenPeerResponded = Infinity;
  else if (role !== "Primary" || hung) return;
  else if (failure !== null) {
    if (detach !== Detach.No && milliseconds >= diskTimeout) abandonHungDisk(context, parts);
  } else if (!parts.source.isPeerInSync) {
    // Keep waiting for the only up-to-date disk, because it may recover. The same applies if both
    // disks hang.
    context.stallWhenPeerResponded = Infinity;
  } else if (context.stallWhenPeerResponded === Infinity) {
    parts.flushes.probePeerDisk(() => context.stallWhenPeerResponded = context.diskStalledFor);
  } else if (milliseconds >= context.stallWhenPeerResponded + grace) {
    abandonHungDisk(context, parts);
  }
}

function abandonHungDisk(context: VolumeContext, parts: HungDiskParts): void {
  parts.walks.stop();
  context.hung = context.changed = true;
  context.fail(
    `no I/O has completed for ${Math.round(context.diskStalledFor / 1000)} s`,
    ETIMEDOUT,
  );
  for (const op of parts.table.ops) {
    if (op.state === OpState.Running && !op.localDone) abandonLocalIo(parts, op);
  }
}

function abandonLocalIo({ reads, writes, flushes, walks }: HungDiskParts, op: Op): void {
  if (op.writes) writes.abandonLocalIo(op, ETIMEDOUT);
  else if (op.kind === OpKind.Read) reads.abandonLocalIo(op);
  else if (isWalk(op)) {
    for (let left = op.reads; left > 0; left--) walks.localDone(op, ETIMEDOUT);
  } else flushes.localDone(op, ETIMEDOUT);
}
