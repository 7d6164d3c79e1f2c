/**
 * The disk operations that an engine executes in its own thread, because the page cache serves them
 * faster than another thread could be woken. All others run in the background with either engine.
 *
 * @module
 */
import { writeNow } from "./cached_write.ts";
import type { Descriptor } from "./descriptor.ts";
import { isCached } from "../disk/files.ts";
import { libc, negErrno } from "../libc.ts";
import type { Message } from "./message.ts";
import { KIND, type OpTable } from "./op_table.ts";

const RWF_NOWAIT = 8;
/**
 * Buffered writes up to this size are executed synchronously. Most file systems do not support
 * non-blocking buffered writes, so even io_uring would use another thread.
 */
const CACHED_WRITE_MAX = 1024 * 1024;
/** Reads up to this size are executed synchronously if the data is cached. */
const CACHED_READ_MAX = 256 * 1024;
/**
 * A disk that has completed nothing for this many milliseconds is suspected of hanging. The kernel
 * blocks buffered writes when too many pages are dirty, so they then run in the background too.
 */
export const DISK_STALL_MS = 1000;

/** Whether the operation is a buffered read or write that is small enough. */
export function canRunInline(ops: OpTable, descriptor: Descriptor, slot: number): boolean {
  const { kind, length, flags } = ops;
  const most = kind[slot] === KIND.WRITE ? CACHED_WRITE_MAX : CACHED_READ_MAX;
  return (kind[slot] === KIND.WRITE || kind[slot] === KIND.READ) && length[slot]! <= most &&
    flags[slot] === 0 && (descriptor.cached ??= isCached(descriptor.fd));
}

/**
 * Transfers as much as the page cache allows, and returns whether that was everything. Otherwise the
 * rest must run in the background, which also reports any error.
 */
export function runInline(
  ops: OpTable,
  descriptor: Descriptor,
  slot: number,
  message: Message,
): boolean {
  const address = ops.address[slot]!;
  const length = ops.length[slot]!;
  const position = ops.position[slot]!;
  let count: number;
  if (ops.kind[slot] === KIND.WRITE) count = writeNow(descriptor, address, length, position);
  else {
    message.set(0, address, length);
    count = negErrno(libc.preadv2(descriptor.fd, message.pieces, 1, position, RWF_NOWAIT));
  }
  if (count > 0) ops.done[slot] = count;
  return count === length;
}

/** Whether the end of this operation shows that a disk responds. A buffered write does not. */
export function provesDisk({ kind, flags }: OpTable, slot: number): boolean {
  return kind[slot]! <= KIND.FALLOCATE && (kind[slot] !== KIND.WRITE || flags[slot] !== 0);
}
