/**
 * Periodically saves the time of the last write, for operators. An increasing number, the mark, is
 * saved with it on both disks, so an old copy of a disk can be recognized by its lower mark.
 */
import type { VolumeContext } from "../context.ts";

/** At most so often, in milliseconds, the time and another mark go to the superblock. */
const EVERY = 30_000;

/** What the marks need of the connection to the replica. */
interface Replica {
  /** It is in sync: it gets what is written here. */
  readonly holdsAll: boolean;
  /** Tells it what stands in the superblock here. */
  recordChanged(): void;
}

/** Writes down that clients write. */
export class LastWrite {
  readonly #context: VolumeContext;
  readonly #replica: Replica;
  /** The newest write that the superblock knows of. */
  #savedWrite = 0;
  #savedAt = -Infinity;
  /** Since when the present mark has been on its way to a replica that is in sync, at the latest. */
  #toldAt = 0;

  constructor(context: VolumeContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
  }

  /**
   * The replica hears of a mark once it stands here, and of no other before: after a crash a Primary
   * whose disk had hung would pass for an old copy of its replica's. And the next mark waits until the
   * session has outlived the telling, so that the replica is never behind by two.
   */
  tick(): void {
    const { now, wroteAt, superblock, lastWrite, failure, init } = this.#context;
    const { holdsAll } = this.#replica;
    if (!holdsAll) this.#toldAt = now;
    else if (now - this.#toldAt < 2 * init.timeout) return;
    if (wroteAt <= this.#savedWrite || now - this.#savedAt < EVERY || failure !== null) return;
    const { mark = 0 } = superblock.value;
    if (mark !== (superblock.durable.mark ?? 0)) return;
    this.#savedWrite = wroteAt;
    this.#savedAt = now;
    if (!holdsAll) return superblock.update({ lastWrite });
    superblock.update({ lastWrite, mark: mark + 1 }, () => {
      this.#toldAt = this.#context.now;
      this.#replica.recordChanged();
    });
  }
}
