/**
 * Holds back the release of a group with `requires_fence` while the kernel may still write to its disk.
 *
 * An orderly stop waits for the writes of the resources that it stops. It knows nothing of a run that
 * has ended by force or with its agent process, after which the node takes the group again without a
 * fence. Any program may use a shared disk, so all disks of the machine must complete their writes.
 */
import { errorMessage } from "../../base/errors.ts";
import { awaitWritesInProgress } from "../../os/disk/block_devices.ts";
import { unlessAborted, withTimeout } from "../../os/process/timers.ts";
import type { Member } from "../../resource/kind.ts";
import { runCommand } from "../../resource/process/child.ts";

/** The group whose writes are awaited. */
export interface WritingGroup {
  readonly name: string;
  /** Whether an earlier agent process has started it since the boot. */
  readonly hasRun: boolean;
  members(): readonly Member[];
  /** Resolves when the cleanup of leftovers has ended. */
  cleanup(): Promise<void>;
  /** Whether a resource may be running outside the group's runner. */
  hasLeftovers(): boolean;
  /** Reports why the group is not released. */
  refuse(why: string): void;
}

/** The interrupted runs of one group on this node. */
export class QueuedWrites {
  readonly #group: WritingGroup;
  /** The number of runs that have ended without an orderly stop. */
  #interrupted: number;
  /** The number of those whose writes are known to have ended. */
  #awaited = 0;
  /** The last sync(1), which no signal ends while a disk hangs. */
  #syncing: Promise<unknown> = Promise.resolve();

  constructor(group: WritingGroup) {
    this.#group = group;
    this.#interrupted = Number(group.hasRun);
  }

  /** Whether an interrupted run may still have writes queued. */
  get mayExist(): boolean {
    return this.#awaited < this.#interrupted;
  }

  /** Called after each forced or unclean stop. */
  interrupt(): void {
    this.#interrupted++;
  }

  /** Awaits the writes beside the running group, so that a later switchover need not. Never rejects. */
  async awaitEarly(): Promise<void> {
    if (this.mayExist && !this.#group.hasLeftovers()) await this.#whyUnwritten();
  }

  /** Awaits the writes after a clean stop, and returns whether they have ended. Never rejects. */
  async permitRelease(): Promise<boolean> {
    await this.#group.cleanup();
    const why = await this.#whyInUse() ?? await this.#whyUnwritten();
    if (why !== null) this.#group.refuse(why);
    return why === null;
  }

  async #whyInUse(): Promise<string | null> {
    const { name, members, hasLeftovers } = this.#group;
    if (hasLeftovers()) return `Resources of an earlier run of ${name} may still be running`;
    // The stop has passed over the resources that this run has not started.
    for (const { kind } of members()) {
      const why = await kind.whyStillWriting?.().catch(errorMessage);
      if (why) return why;
    }
    return null;
  }

  async #whyUnwritten(): Promise<string | null> {
    const [{ name, members }, interrupted] = [this.#group, this.#interrupted];
    const limit = Math.max(0, ...members().map(({ config }) => config.stopTimeout));
    const why = await withTimeout(limit, async (signal) => {
      await this.#sync(signal);
      // Direct I/O bypasses the cache, and outlives the process that has requested it.
      const disks = await awaitWritesInProgress(signal);
      return disks.length === 0 ? null : `no response from ${disks.join(", ")}`;
    }).catch(errorMessage);
    if (why !== null) return `Writes of an earlier run of ${name} may still be queued (${why})`;
    this.#awaited = Math.max(this.#awaited, interrupted);
    return null;
  }

  async #sync(signal: AbortSignal): Promise<void> {
    await unlessAborted(this.#syncing, signal).catch(() => {
      throw new Error("an earlier sync has not finished");
    });
    const sync = { command: ["sync"], environment: {}, onLine: () => {} };
    const { code, text } = await runCommand(sync, signal, ({ exited }) => this.#syncing = exited);
    if (code !== 0) throw new Error(text);
  }
}
