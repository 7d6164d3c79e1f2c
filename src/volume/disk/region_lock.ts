/**
 * Prevents the metadata region from moving while it is being written. Related writes, such as the
 * two copies of a superblock, share the lock. Moving the region requires it exclusively.
 */
export class RegionLock {
  #sharers = 0;
  /** Wants the lock, or has it. */
  #mover: (() => void) | null = null;
  #waiting: (() => void)[] = [];

  /** Whether the region is moving, or is about to. */
  get isMoving(): boolean {
    return this.#mover !== null;
  }

  /** `begin` is called at once, or after the region has moved; {@linkcode unshare} ends what it began. */
  share(begin: () => void): void {
    if (this.#mover !== null) {
      this.#waiting.push(begin);
      return;
    }
    this.#sharers++;
    begin();
  }

  /** What `share` began is durable. */
  unshare(): void {
    this.#sharers--;
    if (this.#sharers === 0) this.#mover?.();
  }

  /** `move` is called once nothing is being written, and nothing is until {@linkcode release}. */
  exclude(move: () => void): void {
    if (this.#mover !== null) throw new Error("the metadata region is moving already");
    this.#mover = move;
    if (this.#sharers === 0) move();
  }

  /** The region has moved: what waited is written where it is now. */
  release(): void {
    this.#mover = null;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const begin of waiting) this.share(begin);
  }
}
