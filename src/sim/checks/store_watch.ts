/**
 * Checks S1, S2 and S4 to S6 for the snapshots of one replica. It observes the production layer from
 * both sides, and needs no cluster, so the tests of a pair of replicas use it too.
 */
import type { LogEvent } from "../../protocol/messages.ts";
import { CHUNK_BYTES } from "../../snapshot/format.ts";
import { SnapshotLayer } from "../../snapshot/layer.ts";
import type { StoreIo } from "../../snapshot/types.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import type { VolumeIo } from "../../volume/types.ts";
import type { Volume } from "../../volume/volume.ts";
import type { SnapshotLabel, StoreReport } from "../../wire/snapshot_frames.ts";
import { Violation } from "../ground/violation.ts";
import { type StoreDisk, valuesOf } from "../hardware/store_disk.ts";
import type { Opening } from "../machine/plane_host.ts";
import { tap, tapped, tappedWrites } from "./taps.ts";
import { intended } from "../hardware/block_values.ts";

/** The blocks in a chunk. */
export const CHUNK_BLOCKS = CHUNK_BYTES / BLOCK_BYTES;

/** The values of blocks, by number. A block that is missing holds zeroes. */
export type Image = Map<number, number>;

/** The writes that the volume has submitted under one tag. */
export interface Change {
  /** The number of these writes that have not completed. */
  left: number;
  readonly blocks: Image;
}

/** Follows one store across restarts of its agent. */
export class StoreWatch {
  readonly store: StoreDisk;
  /** Null if the latest agent runs without the store. */
  layer: SnapshotLayer | null = null;
  /** The expected content, by the id of the snapshot. */
  readonly images = new Map<string, Image>();
  /** The changes that are not complete, by tag. */
  readonly submitted = new Map<number, Change>();
  /** The number of chunks that were read and found to be correct. */
  verified = 0;
  /** Whether a block has ever been lost or disputed, so that the replicas may differ in it. */
  wasListed: (block: number) => boolean = () => false;
  /** Whether damage to the disks explains that a chunk is withheld. */
  mayWithhold: (chunk: number) => boolean = () => false;
  readonly #common: Map<string, Image>;
  #run!: Opening;
  /** The snapshots that were reported, and not reported as lost or deleted, by name. */
  readonly #promised = new Map<string, SnapshotLabel>();
  /** The ids of the snapshots whose data was overwritten without the store. */
  readonly #bypassed = new Set<string>();
  /** Whether the token may have been removed since the store was last open. */
  #mayLackToken = false;
  #readErrors = 0;
  /** The chunks that may have gaps, because a read from the disk has failed. */
  readonly #unreadChunks = new Set<number>();

  /** The replicas of a volume share `common`, which receives the images of reported snapshots. */
  constructor(store: StoreDisk, common: Map<string, Image>) {
    this.store = store;
    this.#common = common;
  }

  /** The names of the snapshots. */
  get names(): string[] {
    return this.layer?.snapshots.map(({ name }) => name) ?? [];
  }

  /** What the disk will hold when all submitted changes are complete. */
  get image(): Image {
    const image = new Map(this.#run.blocks());
    for (const { blocks } of this.submitted.values()) {
      for (const [block, value] of blocks) image.set(block, value);
    }
    return new Map([...image].filter(([, value]) => value !== 0));
  }

  /** Opens the volume for an agent that is starting. */
  open(run: Opening): Volume {
    const { io, init, store } = this.#run = run;
    this.submitted.clear();
    this.layer = null;
    if (store === null) this.#mayLackToken = true;
    if (store === null) return this.#openVolume(io);
    const outer = tapped(io, {
      note: (note) => this.#noted(note),
      report: (report) => this.#reported(report.store!),
    });
    const layer = new SnapshotLayer(
      outer,
      this.#watched(store),
      init,
      (io) => this.#openVolume(io),
    );
    tap(layer, "handleCommand", (order) => {
      if (order.type === "snapshot" && order.what === "cut") this.#cut(order.label.id);
    });
    tap(layer, "control", (_, message) => message.type === "CUT" && this.#cut(message.label.id));
    return this.layer = layer;
  }

  /** The disk is changed from this offset on, and the store does not learn of it. */
  bypass(offset: number): void {
    this.#mayLackToken = true;
    for (const { id, size } of this.#promised.values()) if (offset < size) this.#bypassed.add(id);
  }

  /** Begins to read a chunk, and checks the result. `inspect` is shown each block first. */
  verify(id: string, chunk: number, inspect?: (block: number, value: number) => void): void {
    const [layer, errors] = [this.layer!, this.#readErrors];
    layer.readChunk(id, chunk, (data) => {
      const label = layer.snapshots.find((each) => each.id === id);
      if (data === null) {
        if (label === undefined || errors !== this.#readErrors || this.mayWithhold(chunk)) return;
        if (label.suspect && this.#unreadChunks.has(chunk)) return;
        throw this.#violation("S4", id, `is listed, but chunk ${chunk} cannot be read`);
      }
      if (label === undefined) throw this.#violation("S1", id, "can be read although it is gone");
      valuesOf(data.subarray(0, label.size - chunk * CHUNK_BYTES)).forEach((value, i) => {
        const block = chunk * CHUNK_BLOCKS + i;
        inspect?.(block, value);
        const expected = this.images.get(id)!.get(block) ?? 0;
        if (intended(value) === expected) return;
        throw this.#violation("S1", id, `has ${value} instead of ${expected} in block ${block}`);
      });
      this.verified++;
    });
  }

  /** Checks the changes that are reported between two snapshots. */
  verifyChanges(older: SnapshotLabel, newer: SnapshotLabel): void {
    const maskOf = this.layer!.changes(older.id, newer.id);
    const missing = differences(this.images.get(older.id)!, this.images.get(newer.id)!, newer.size)
      .find((block) => !(maskOf(Math.floor(block / CHUNK_BLOCKS)) >> block % CHUNK_BLOCKS & 1));
    if (missing === undefined) return;
    const what = `does not report that block ${missing} has changed since ${older.id}`;
    throw this.#violation("S5", newer.id, what);
  }

  #cut(id: string): void {
    if (!this.images.has(id)) this.images.set(id, this.image);
  }

  #watched(store: StoreIo): StoreIo {
    return {
      ...store,
      // Any of these ids may become the id of an automatic snapshot.
      randomId: () => {
        const id = store.randomId();
        this.#cut(id);
        return id;
      },
      readData: (offset, length, at, done) =>
        store.readData(offset, length, at, (errno) => {
          if (errno !== 0) this.#readErrors++;
          if (errno !== 0) this.#unreadChunks.add(Math.floor(offset / CHUNK_BYTES));
          done(errno);
        }),
    };
  }

  #openVolume(io: VolumeIo): Volume {
    const { open, buffer, store } = this.#run;
    const volume = open(tappedWrites(io, buffer, (tag, first, values) => {
      if (store === null) this.bypass(first * BLOCK_BYTES);
      const change = this.submitted.get(tag) ?? { left: 0, blocks: new Map() };
      this.submitted.set(tag, change);
      change.left++;
      values.forEach((value, i) => change.blocks.set(first + i, value));
    }));
    tap(volume, "done", (tag) => {
      const change = this.submitted.get(tag);
      if (change !== undefined && --change.left === 0) this.submitted.delete(tag);
    });
    return volume;
  }

  #noted({ rule, text, known: { snapshot, cause } }: LogEvent): void {
    if (rule === "store-failed" && cause !== "disk-io") this.#mayLackToken = true;
    if (rule === "snapshot-dropped" || rule === "snapshot-deleted") {
      this.#promised.delete(String(snapshot));
    } else if (rule !== "store-failed") return;
    const isUnfounded = cause === "store-damaged" || cause === "store-not-created" ||
      (cause === "store-bypassed" && !this.#mayLackToken);
    if (!isUnfounded || this.store.isDamaged) return;
    throw new Violation("S4", `no fault explains this event: ${text}`);
  }

  #reported({ snapshots, sizeBytes }: StoreReport): void {
    for (const label of snapshots) {
      const { id, name, size } = label;
      if (this.#bypassed.has(id)) {
        throw this.#violation("S6", id, "is listed although the disk changed without the store");
      }
      if (this.#promised.has(name)) continue;
      this.#promised.set(name, label);
      const image = this.images.get(id)!;
      const block = differences(image, this.#common.get(id) ?? image, size).find((each) =>
        !this.wasListed(each)
      );
      if (block !== undefined) {
        throw this.#violation("S2", id, `differs from the other replica's in block ${block}`);
      }
      this.#common.set(id, image);
    }
    if (sizeBytes === 0 || this.store.isDamaged) return;
    this.#mayLackToken = false;
    for (const name of this.#promised.keys()) {
      if (snapshots.some((each) => each.name === name)) continue;
      throw this.#violation("S4", name, "has vanished without an event");
    }
  }

  #violation(promise: string, snapshot: string, what: string): Violation {
    const { name, node } = this.#run.init;
    return new Violation(promise, `snapshot ${snapshot} of ${name} on ${node} ${what}`);
  }
}

/** The blocks within the first `size` bytes in which two images differ. */
function differences(one: Image, other: Image, size: number): number[] {
  return [...one.keys(), ...other.keys()]
    .filter((block) => block * BLOCK_BYTES < size && one.get(block) !== other.get(block));
}
