/**
 * Prevents the metadata region from moving while it is being written. Related writes, such as the
 * two copies of a superblock, share the lock. Moving the region requires it exclusively.
 */
export class RegionLock {
  #sharers = 0;
  /** The callback that holds or is waiting for the exclusive lock. */
  #mover: (() => void) | null = null;
  #waiting: (() => void)[] = [];

  /** Whether the region is moving, or is about to. */
  get isMoving(): boolean {
    return this.#mover !== null;
  }

  /**
   * Calls `begin` with a shared lock, after any move has finished. The caller must then call
   * {@linkcode unshare}.
   */
  share(begin: () => void): void {
    if (this.#mover !== null) {
      this.#waiting.push(begin);
      return;
    }
    this.#sharers++;
    begin();
  }

  /** Releases a shared lock. */
  unshare(): void {
    this.#sharers--;
    if (this.#sharers === 0) this.#mover?.();
  }

  /** Calls `move` with the exclusive lock, once all shared locks have been released. */
  exclude(move: () => void): void {
    if (this.#mover !== null) throw new Error("the metadata region is moving already");
    this.#mover = move;
    if (this.#sharers === 0) move();
  }

  /** Releases the exclusive lock after the move, and starts the writes that were waiting. */
  release(): void {
    this.#mover = null;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const begin of waiting) this.share(begin);
  }
}
