/**
 * Tags for the I/O that a volume starts. The low two bits hold the kind of operation, and the
 * remaining bits hold its index.
 */

/** Identifies the component that handles the completion. */
export const enum TagKind {
  /** An operation of the Primary (requests/operations.ts). */
  Operation = 0,
  /** A frame that the Secondary is applying (target/received_frames.ts). */
  Received = 1,
  /** A callback, for infrequent I/O such as metadata writes and the flushes of a role change. */
  Callback = 2,
  /** A checksum comparison on the Secondary (target/comparer.ts). */
  Compared = 3,
}

/** The number of low bits that hold the `TagKind`. */
export const TAG_KIND_BITS = 2;
/** All tags are less than this value. */
export const TAG_LIMIT = 2 ** 24;

export function makeTag(kind: TagKind, index: number): number {
  return (index << TAG_KIND_BITS) | kind;
}

/** Maps tags to callbacks. Each use allocates a closure, so this is for infrequent I/O. */
export class Callbacks {
  readonly #waiting: (((errno: number) => void) | null)[] = [];
  readonly #free: number[] = [];

  /** Returns a tag whose completion calls `callback` once. */
  tag(callback: (errno: number) => void): number {
    const index = this.#free.pop() ?? this.#waiting.length;
    this.#waiting[index] = callback;
    return makeTag(TagKind.Callback, index);
  }

  /** Calls and frees the callback of a completed I/O request. */
  done(index: number, errno: number): void {
    const callback = this.#waiting[index];
    if (!callback) throw new Error(`completion of callback ${index}, which is not pending`);
    this.#waiting[index] = null;
    this.#free.push(index);
    callback(errno);
  }
}
