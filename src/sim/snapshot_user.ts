/**
 * A simulated administrator who creates, reads, compares and deletes snapshots. Like the requests of
 * clients, these actions follow from the seed and are not listed among the faults.
 */
import { CHUNK_BYTES } from "../snapshot/format.ts";
import { BEFORE_RESYNC } from "../snapshot/names.ts";
import type { LayerCommand } from "../volume/layer_types.ts";
import type { SnapshotLabel } from "../wire/snapshot_frames.ts";
import { planesOf } from "./checks/health.ts";
import { SeededRandom } from "./ground/seeded_random.ts";
import { Violation } from "./ground/violation.ts";
import type { DataPlane } from "./machine/data_plane.ts";
import type { World } from "./world.ts";

/** The mean time between two actions, in deadtimes. */
const INTERVAL = 0.05;
/** The interval in worlds whose rot must last until a copy meets it. A read would repair it. */
const LONG_INTERVAL = 2;
/** A repaired store must work again within this many milliseconds. It is tried every 30 s. */
const RECOVERY = 40_000;
/** The maximum number of snapshot chunks that one action reads. */
const READ_CHUNKS = 8;

/** Uses the snapshots of all volumes that have stores. */
export class SnapshotUser {
  readonly #world: World;
  readonly #random: SeededRandom;
  /** The share of the actions that create a snapshot. */
  readonly #creates: number;
  /** Snapshots are deleted while a node has more than this. */
  readonly #keeps: number;
  #orders = 0;
  #isStopped = false;

  constructor(world: World) {
    this.#world = world;
    this.#random = SeededRandom.named(world.options.seed, "snapshots");
    this.#creates = this.#random.pick([0.05, 0.2, 0.5]);
    this.#keeps = this.#random.pick([0, 2, 5]);
  }

  /** Acts from time to time, until `stop`. */
  start(): void {
    const { schedule, options: { deadtime, weights } } = this.#world;
    const interval = weights.rottenCopy > 0 ? LONG_INTERVAL : INTERVAL;
    schedule.after(this.#random.around(interval * deadtime), () => {
      if (this.#isStopped) return;
      const planes = this.#planes;
      if (planes.length > 0) this.#act(this.#random.pick(planes));
      this.start();
    });
  }

  /** Leaves the snapshots as they are. */
  stop(): void {
    this.#isStopped = true;
  }

  /** In a healthy cluster, waits until every store works, and then reads all snapshots in full. */
  finish(): void {
    const { schedule, snapshots, options: { deadtime } } = this.#world;
    const limit = schedule.now + RECOVERY;
    for (let why = this.#complaint(); why !== null; why = this.#complaint()) {
      if (schedule.now >= limit) throw new Violation("S7", `long after the last fault, ${why}`);
      schedule.run(schedule.now + deadtime);
    }
    for (const plane of this.#planes) {
      for (const label of snapshots.of(plane)!.layer!.snapshots) this.#read(plane, label, Infinity);
    }
    schedule.run(schedule.now + deadtime);
  }

  get #planes(): DataPlane[] {
    return planesOf(this.#world).filter((plane) => this.#world.snapshots.of(plane)?.layer);
  }

  #act(plane: DataPlane): void {
    const random = this.#random;
    const watch = this.#world.snapshots.of(plane)!;
    const { snapshots } = watch.layer!;
    if (plane.serving && random.is(this.#creates)) {
      const id = `s${this.#orders + 1}`;
      const label = {
        id,
        name: id,
        at: Math.round(this.#world.now),
        kind: "manual",
        frozen: false,
      };
      this.#order(plane, id, { what: "cut", label });
    }
    if (snapshots.length === 0) return;
    const label = random.pick(snapshots);
    const { name, kind } = label;
    this.#read(plane, label, READ_CHUNKS);
    watch.verifyChanges(label, random.pick(snapshots.slice(snapshots.indexOf(label))));
    const isOwn = kind === "manual" || kind === "before-rollback";
    if (isOwn && snapshots.length > this.#keeps && random.is(this.#creates)) {
      this.#order(plane, name, { what: "delete", name });
    }
  }

  #order({ machine: { name }, volume }: DataPlane, snapshot: string, order: LayerCommand): void {
    const machine = this.#world.machine(name);
    const shell = machine.agent!.volumes.get(volume)!;
    const id = ++this.#orders;
    this.#world.say("sim", () => `... ${order.what} snapshot ${snapshot} of ${volume} on ${name}`);
    machine.onMain(() => shell.order({ type: "snapshot", id, ...order }));
  }

  #read(plane: DataPlane, { id, size }: SnapshotLabel, most: number): void {
    const chunks = Math.ceil(size / CHUNK_BYTES);
    const first = this.#random.below(chunks);
    plane.turn(() => {
      for (let i = 0; i < Math.min(most, chunks); i++) {
        this.#world.snapshots.verify(plane, id, (first + i) % chunks);
      }
    });
  }

  #complaint(): string | null {
    for (const { state, disk, volume, machine } of this.#planes) {
      const { sizeBytes, failure, snapshots } = state.store!;
      const store = `the store of ${volume} on ${machine.name}`;
      if (sizeBytes === 0 && !disk.store!.isDamaged) {
        return `${store} cannot be used: ${failure ?? "it is still being opened"}`;
      }
      if (snapshots.some(({ name }) => name === BEFORE_RESYNC)) {
        return `${store} still holds the snapshot ${BEFORE_RESYNC}`;
      }
    }
    return null;
  }
}
