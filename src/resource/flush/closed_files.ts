/**
 * Recognizes programs that constantly reopen the same files. This is pure.
 *
 * Closing a writable file is an event even if nothing was written, or if the program has called fsync
 * itself. A database that starts a process for each client therefore causes events without end. If
 * those files keep their sizes, they are at most being rewritten, and count as files that stay open.
 * Their flush then waits for the timer, or for a lull.
 */

/** A file is forgotten if it has not been closed for this many milliseconds. */
const MEMORY_MS = 2000;

/** The recently closed files of one file system. */
export class ClosedFiles {
  readonly #known = new Map<string, { readonly size: number; readonly at: number }>();

  /** Records the sizes of closed files. Returns whether each was closed recently with the same size. */
  areReopened(sizes: ReadonlyMap<string, number>, now: number): boolean {
    for (const [file, { at }] of this.#known) if (now - at > MEMORY_MS) this.#known.delete(file);
    const areKnown = sizes.entries().every(([file, size]) => this.#known.get(file)?.size === size);
    for (const [file, size] of sizes) this.#known.set(file, { size, at: now });
    return areKnown;
  }
}
