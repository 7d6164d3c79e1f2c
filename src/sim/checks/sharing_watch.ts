/**
 * Checks the guarantees of shared volumes. V1 is left to `history.ts`, and V7 to `lasting.ts`.
 *
 * - V2: no write reaches the Primary after its client has the answer.
 * - V3: once an epoch of a group has been served, no earlier epoch of that group writes.
 * - V4: an instance whose heartbeat on the volume was seen to stand still never writes again.
 * - V5: no mount is served after one of its acknowledged writes was lost.
 */
import type { Mount, SharingObserver } from "../machine/mount.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";
import { recordOf } from "./observed.ts";
import type { OpenReplica } from "../machine/plane_host.ts";
import { Violation } from "../ground/violation.ts";

interface VolumeState {
  /** The highest epoch in which a replica has become Primary. */
  epoch: number;
  /** The writes, keyed by their unique values. */
  readonly writes: Map<number, { readonly mount: Mount; isAnswered: boolean }>;
  /** By group: the highest epoch that has received an answer. */
  readonly served: Map<string, number>;
}

/** Nothing is checked after a forced promotion, because two Primaries may then serve. */
export class SharingWatch implements SharingObserver {
  readonly mounts = new Set<Mount>();
  /** The mounts that another instance has declared dead. */
  readonly dead = new Set<Mount>();
  readonly #world: CheckedWorld;
  readonly #volumes = new Map<string, VolumeState>();
  /** When a Primary began that lacks an acknowledged write of the mount. */
  readonly #lostAt = new Map<Mount, number>();
  readonly #answeredAt = new Map<Mount, number>();

  constructor(world: CheckedWorld) {
    this.#world = world;
  }

  /** A mount is about to write a value that no other write has. */
  writes(mount: Mount, value: number): void {
    this.#of(mount.volume).writes.set(value, { mount, isAnswered: false });
  }

  /** The mount that has written a value. */
  writerOf(volume: string, value: number): Mount | undefined {
    return this.#of(volume).writes.get(value)?.mount;
  }

  /** Whether a later epoch of the mount's group has been served. */
  isReplaced({ volume, group, epoch }: Mount): boolean {
    return epoch < (this.#of(volume).served.get(group) ?? 0);
  }

  /** When the current mount on a node last received an answer. */
  lastAnswer(node: string, volume: string): number {
    const mount = this.mounts.values().find((each) => each.node === node && each.volume === volume);
    return (mount && this.#answeredAt.get(mount)) ?? -Infinity;
  }

  submitted(volume: string, epoch: number, value: number): void {
    const state = this.#of(volume);
    // The writes of a replaced Primary never become part of the history.
    if (epoch < Math.max(state.epoch, recordOf(this.#world, volume)?.epoch ?? 0)) return;
    const { mount, isAnswered } = state.writes.get(value)!;
    if (isAnswered) this.#violate("V2", mount, `writes ${value} again after its answer`);
    if (this.isReplaced(mount)) this.#violate("V3", mount, `writes ${value} after a later epoch`);
    if (this.dead.has(mount)) {
      this.#violate("V4", mount, `writes ${value} after it was declared dead`);
    }
  }

  /** A request that `began` then has succeeded. `value` is that of a write, or 0. */
  answered(mount: Mount, value: number, began: number): void {
    const { writes, served } = this.#of(mount.volume);
    if (value !== 0) writes.get(value)!.isAnswered = true;
    if (!this.isReplaced(mount)) served.set(mount.group, mount.epoch);
    this.#answeredAt.set(mount, this.#world.now);
    if (began <= (this.#lostAt.get(mount) ?? Infinity)) return;
    this.#violate("V5", mount, "is served although one of its acknowledged writes was lost");
  }

  /** A replica of a shared volume has become Primary. */
  promoted({ volume, disk }: OpenReplica, epoch: number): void {
    if (epoch < (recordOf(this.#world, volume)?.epoch ?? 0)) return;
    this.#of(volume).epoch = epoch;
    const history = this.#world.history(volume);
    for (const block of history.written) {
      const mount = this.writerOf(volume, history.missed(block, disk.cache[block]!)?.value ?? 0);
      if (mount !== undefined && !this.#lostAt.has(mount)) this.#lostAt.set(mount, this.#world.now);
    }
  }

  #of(volume: string): VolumeState {
    const state = this.#volumes.get(volume) ?? { epoch: 0, writes: new Map(), served: new Map() };
    this.#volumes.set(volume, state);
    return state;
  }

  #violate(promise: string, { group, node, epoch }: Mount, what: string): void {
    const { now, survivors } = this.#world;
    if (survivors !== null) return;
    throw new Violation(
      promise,
      `at ${now.toFixed(1)} ms, ${group} on ${node} in epoch ${epoch} ${what}`,
    );
  }
}
