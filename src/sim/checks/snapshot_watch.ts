/**
 * Checks the guarantees of snapshots in a cluster. S3 and S7 depend on clients and on time, and are
 * checked here. The others are left to `store_watch.ts`.
 */
import type { Done, StoreIo } from "../../snapshot/types.ts";
import type { VolumeIo } from "../../volume/types.ts";
import type { Volume } from "../../volume/volume.ts";
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { StoreDisk } from "../hardware/store_disk.ts";
import type {
  Opening,
  ReplicaObserver,
  SnapshotObserver,
  StoringReplica,
} from "../machine/plane_host.ts";
import { type Change, type Image, StoreWatch } from "./store_watch.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";
import { tap, tapped, tappedWrites } from "./taps.ts";
import { intended } from "../hardware/block_values.ts";
import { CopyWatch, type Repository } from "./copy_watch.ts";
import type { IntegrityWatch } from "./integrity_watch.ts";

/** More milliseconds than this between two ticks mean that the thread was paused. */
const LONGEST_TICK = 200;
/** S7 allows this delay in milliseconds while the store makes progress. */
const MAX_DELAY_MS = 10_000;

type Watched = CheckedWorld & {
  readonly replicas: ReplicaObserver;
  readonly integrity: IntegrityWatch;
};

/** When the Primary received the order for a snapshot, and when it answered. */
interface Order {
  readonly began: number;
  ended: number;
}

/** The operations that the snapshot layer itself has in progress. */
interface Pending {
  /** The number of operations of either kind that have finished. */
  finished: number;
  store: number;
  disk: number;
}

export class SnapshotWatch implements SnapshotObserver {
  readonly #world: Watched;
  readonly #stores = new Map<StoreDisk, { readonly watch: StoreWatch; readonly disk: Disk }>();
  /** The expected content of the snapshots of each volume. */
  readonly #images = new Map<string, Map<string, Image>>();
  readonly #copies = new WeakMap<StoringReplica, CopyWatch>();
  /** By volume. */
  readonly #repositories = new Map<string, Repository>();
  /** By the id of the snapshot. */
  readonly #orders = new Map<string, Order>();

  constructor(world: Watched) {
    this.#world = world;
  }

  /** The checker of a replica's store, if it has one. */
  of({ disk: { store } }: StoringReplica): StoreWatch | undefined {
    return store === null ? undefined : this.#stores.get(store)?.watch;
  }

  /** The checker of a replica's rollbacks and backups, if it has a store. */
  copiesOf(replica: StoringReplica): CopyWatch | undefined {
    return this.#copies.get(replica);
  }

  open(replica: StoringReplica, opening: Opening): Volume {
    const watch = this.#watchFor(replica);
    const open = (io: VolumeIo) => opening.open(this.#reportingWrites(replica, opening, io));
    if (opening.store === null) return watch.open({ ...opening, open });
    const orders = new Map<number, Order>();
    const pending = { finished: 0, store: 0, disk: 0 };
    const copies = this.#copiesFor(replica, watch);
    const io = tapped(opening.io, {
      report: (report) => {
        copies.reported(report);
        for (const { id } of report.store!.snapshots) this.#world.integrity.listed(replica, id);
      },
      sendToCluster: (ask) => {
        const order = ask.type === "operated" && ask.error === null && orders.get(ask.id);
        if (order) order.ended = this.#world.now;
      },
    });
    const store = counted(opening.store, pending);
    // A block that is being borrowed has the same time limit as an operation of the store.
    tap(store, "send", ({ type }) => type === "BORROW" && pending.store++);
    const openWatched = (io: VolumeIo) => copies.open(io, opening, open);
    const volume = watch.open({ ...opening, open: openWatched, io, store });
    tap(volume, "control", (_, { type }) => type === "LENT" && pending.store--);
    tap(volume, "handleCommand", (order) => {
      if (order.type !== "snapshot" || order.what !== "cut") return;
      const times = { began: this.#world.now, ended: Infinity };
      copies.cutting(order.label.id);
      // The commands among the faults have no number by which their answer could be recognized.
      if (order.id > 0) orders.set(order.id, times);
      this.#orders.set(order.label.id, times);
    });
    tap(volume, "tick", delayCheck(replica, opening, watch, pending));
    return volume;
  }

  /** Begins to read and check a chunk of a snapshot. It must be called on the replica's thread. */
  verify(
    replica: StoringReplica,
    id: string,
    chunk: number,
  ): void {
    const { volume, machine: { name } } = replica;
    const order = this.#orders.get(id);
    const { options, integrity } = this.#world;
    const isSuspect = () =>
      this.of(replica)!.layer!.snapshots.some((label) => label.id === id && label.suspect);
    const checkRot = options.seals ? integrity.rotCheck(replica, id, chunk, isSuspect) : null;
    this.of(replica)!.verify(id, chunk, (block, value) => {
      const where = `snapshot ${id} of ${volume} on ${name}`;
      const objection = checkRot?.(block, value);
      if (objection) throw new Violation("S1", `${where} ${objection}`);
      // Where two nodes may serve, the writes of clients do not form one history.
      if (order === undefined || this.#world.survivors !== null) return;
      this.#world.history(volume).checkSnapshot(block, intended(value), order, where);
    });
  }

  #reportingWrites(replica: StoringReplica, { buffer }: Opening, io: VolumeIo): VolumeIo {
    return tappedWrites(io, buffer, (_, first, values) => {
      this.#world.replicas.writes(replica, first, values);
    });
  }

  #copiesFor(replica: StoringReplica, store: StoreWatch): CopyWatch {
    const repository = this.#repositories.get(replica.volume) ??
      { snapshot: null, image: new Map() };
    this.#repositories.set(replica.volume, repository);
    const copies = new CopyWatch(this.#world, replica, store, repository);
    this.#copies.set(replica, copies);
    return copies;
  }

  #watchFor({ disk, volume }: StoringReplica): StoreWatch {
    if (!this.#images.has(volume)) this.#images.set(volume, new Map());
    const known = this.#stores.get(disk.store!);
    const watch = known?.watch ?? new StoreWatch(disk.store!, this.#images.get(volume)!);
    const { integrity } = this.#world;
    watch.wasListed = (block) => integrity.wasListed(volume, block);
    watch.mayWithhold = (chunk) => integrity.wasHarmed(volume, chunk);
    if (known?.disk !== disk) watch.bypass(0);
    this.#stores.set(disk.store!, { watch, disk });
    return watch;
  }
}

/** Returns the check of S7 for each tick. The store is to blame only while the disk is idle. */
function delayCheck(
  replica: StoringReplica,
  { init }: Opening,
  { submitted }: StoreWatch,
  pending: Pending,
): (now: number) => void {
  const delays = new WeakMap<Change, number>();
  let [last, finished, stalled] = [init.now, 0, 0];
  return (now) => {
    const elapsed = Math.min(now - last, LONGEST_TICK);
    last = now;
    if (finished !== pending.finished) [finished, stalled] = [pending.finished, 0];
    if (replica.awaitsDisk || pending.disk > 0) return;
    stalled += elapsed;
    for (const change of submitted.values()) {
      const delay = (delays.get(change) ?? 0) + elapsed;
      delays.set(change, delay);
      const isInTime = Math.min(delay, stalled - elapsed) <= init.timeout / 2 + LONGEST_TICK &&
        delay <= MAX_DELAY_MS + LONGEST_TICK;
      if (pending.store > 0 && isInTime) continue;
      const why = pending.store > 0
        ? `has waited ${delay.toFixed(0)} ms for the store`
        : "is held back although the disk and the store are idle";
      throw new Violation("S7", `a write to ${init.name} on ${init.node} ${why}`);
    }
  };
}

function counted(io: StoreIo, pending: Pending): StoreIo {
  const count = (where: "store" | "disk", done: Done): Done => {
    pending[where]++;
    return (errno) => {
      pending[where]--;
      pending.finished++;
      done(errno);
    };
  };
  return {
    ...io,
    whenOpened: (done) => io.whenOpened(count("store", done)),
    readData: (offset, length, at, done) => io.readData(offset, length, at, count("disk", done)),
    read: (offset, length, at, done) => io.read(offset, length, at, count("store", done)),
    write: (offset, length, at, done) => io.write(offset, length, at, count("store", done)),
    flush: (done) => io.flush(count("store", done)),
  };
}
