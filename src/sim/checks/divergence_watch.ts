/**
 * Checks that diverged data is not overwritten. An acknowledged write that reached only one replica
 * may be replaced by a later client write on that node. Replication must not replace it, unless an
 * administrator or the `after_split_brain` policy has discarded that side.
 */
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { OpenReplica } from "../machine/plane_host.ts";
import { type CheckedWorld, discardsChanges } from "./split_brain_watch.ts";

export class DivergenceWatch {
  readonly #world: CheckedWorld;
  /** By volume: the values of writes that were acknowledged, and of those that a Secondary received. */
  readonly #values = new Map<string, { acknowledged: Set<number>; replicated: Set<number> }>();

  /** By disk and block: what its own clients wrote last. A power loss may bring an older value back. */
  readonly #latest = new WeakMap<Disk, Map<number, number>>();

  constructor(world: CheckedWorld) {
    this.#world = world;
  }

  /** Records that a client's write of this value was acknowledged. */
  acknowledged(volume: string, value: number): void {
    this.#valuesOf(volume).acknowledged.add(value);
  }

  /** A Primary is about to write these values to its own disk, from block `first` on. */
  writes({ disk }: OpenReplica, first: number, values: Int32Array): void {
    const latest = this.#latest.get(disk) ?? new Map<number, number>();
    values.forEach((value, index) => latest.set(first + index, value));
    this.#latest.set(disk, latest);
  }

  /** Replication is about to write these values to a Secondary, from block `first` on. */
  replicates({ volume, disk, machine }: OpenReplica, first: number, values: Int32Array): void {
    const { acknowledged, replicated } = this.#valuesOf(volume);
    const { survivors, options } = this.#world;
    values.forEach((value, index) => {
      replicated.add(value);
      const old = disk.cache[first + index]!;
      if (replicated.has(old) || !acknowledged.has(old)) return;
      if (this.#latest.get(disk)?.get(first + index) !== old) return;
      if (survivors?.decided || discardsChanges(options)) return;
      throw new Violation(
        "P2",
        `replication overwrites block ${first + index} of ${volume} on ${machine.name}, the ` +
          `only copy of acknowledged write ${old}, although no administrator has discarded it`,
      );
    });
  }

  #valuesOf(volume: string) {
    const values = this.#values.get(volume) ??
      { acknowledged: new Set<number>(), replicated: new Set<number>() };
    this.#values.set(volume, values);
    return values;
  }
}
