/**
 * Periodically saves the time of the last write, for operators. An increasing number, the mark, is
 * saved with it on both disks, so an old copy of a disk can be recognized by its lower mark.
 */
import type { VolumeContext } from "../context.ts";

/** The minimum interval between updates of the superblock, in milliseconds. */
const SAVE_INTERVAL_MS = 30_000;

/** The parts of the replication link that this module uses. */
interface Replica {
  /** Whether the peer is connected and in sync. */
  readonly isPeerInSync: boolean;
  /** Sends the record, which includes the durable mark, to the peer. */
  recordChanged(): void;
}

/** Saves the time of the last write and the mark in the superblock. */
export class LastWrite {
  readonly #context: VolumeContext;
  readonly #replica: Replica;
  /** The time of the last write that has been saved in the superblock. */
  #savedWrite = 0;
  #savedAt = -Infinity;
  /** The latest time at which the current mark may have been sent to an in-sync peer. */
  #sentAt = 0;

  constructor(context: VolumeContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
  }

  /**
   * A mark is sent to the peer only after it is durable locally. Otherwise, if the Primary's disk
   * hung before a crash, it would later look like an old copy. The next mark waits until the
   * session has lasted long enough to deliver the previous one, so the peer is never two marks
   * behind.
   */
  tick(): void {
    const { now, wroteAt, superblock, lastWrite, failure, init } = this.#context;
    const { isPeerInSync } = this.#replica;
    if (!isPeerInSync) this.#sentAt = now;
    else if (now - this.#sentAt < 2 * init.timeout) return;
    if (wroteAt <= this.#savedWrite || now - this.#savedAt < SAVE_INTERVAL_MS || failure !== null) {
      return;
    }
    const { mark = 0 } = superblock.value;
    if (mark !== (superblock.durable.mark ?? 0)) return;
    this.#savedWrite = wroteAt;
    this.#savedAt = now;
    if (!isPeerInSync) {
      // A demotion saves the time itself.
      if (lastWrite !== superblock.value.lastWrite) superblock.update({ lastWrite });
      return;
    }
    superblock.update({ lastWrite, mark: mark + 1 }, () => {
      this.#sentAt = this.#context.now;
      this.#replica.recordChanged();
    });
  }
}
