/**
 * Inserts, replaces and removes the snapshot layer of an open volume, without pausing its clients.
 *
 * A new layer does not know the writes that are already on their way to the disk, so a snapshot
 * could contain a part of one. Its store is therefore opened only after those writes have ended.
 */
import type { OpenedDisk } from "../../os/disk/background_open.ts";
import { closeQuietly } from "../../os/libc.ts";
import type { SnapshotLayer } from "../../snapshot/layer.ts";
import { TAG_LIMIT } from "../../volume/tags.ts";
import type { ReplicaCommand, VolumeInit, VolumeIo } from "../../volume/types.ts";
import type { Volume } from "../../volume/volume.ts";
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { WorkerInit, WorkerMessage } from "../control/messages.ts";
import type { Replication } from "../peers/replication.ts";
import { SnapshotService } from "./service.ts";
import { type PlaneParts, type ReplicaData, StoreFile } from "./store_io.ts";
import { tryRemove } from "../../os/best_effort.ts";
import { snapshotSocket } from "../../config/sections/snapshots.ts";

/** Multiples of this are added to the tag of a write. The layer's own tags are below it. */
const PERIOD = 2 * TAG_LIMIT;
const NO_STORE = "the replica has no snapshot store";

/** The parts of the data plane that the slot uses. */
export interface SlotHost {
  readonly plane: PlaneParts & VolumeIo;
  readonly links: Replication;
  readonly data: ReplicaData;
  post(message: WorkerMessage): void;
}

/** The place between a data plane and its volume. */
export class LayerSlot {
  /** The layer if there is one, and otherwise the volume itself. */
  volume!: Volume;
  readonly #host: SlotHost;
  #init: WorkerInit;
  #volumeInit!: VolumeInit;
  #bare!: Volume;
  #service: SnapshotService | null = null;
  #layer: SnapshotLayer | null = null;
  /** The store of the present layer. */
  #path: string | undefined;
  #isOutdated = false;
  /** Counts the layers, and so identifies the request for a store. */
  #serial = 0;
  #requested = 0;
  /** The writes in progress, by the parity of the serial number under which they began. */
  readonly #writes = new Int32Array(2);
  /** The peer announces its store only when that changes, so a new layer needs the last message. */
  #peerStore: ControlMessage | null = null;

  constructor(init: WorkerInit, host: SlotHost) {
    this.#init = init;
    this.#host = host;
    host.data.writeback.onFailure = (errno) => this.volume.writebackFailed(errno);
  }

  /** Whether the event loop must not sleep for long. */
  get isWaiting(): boolean {
    return this.#isOutdated || this.#layer?.isWaiting === true;
  }

  /** Opens the volume, inside a layer if the replica has a store. */
  open(init: VolumeInit, open: (io: VolumeIo) => Volume): void {
    this.#volumeInit = init;
    this.#build((io) => this.#bare = open(io));
    this.turn();
  }

  /** Applies new settings. */
  follow(init: WorkerInit): void {
    this.#isOutdated ||= init.store !== this.#init.store;
    this.#init = init;
    if (this.#service) this.#service.store.beforeResync = init.snapshotBeforeResync === true;
  }

  /** Opens the store again, which drops any snapshots. */
  reopen(): void {
    this.#isOutdated = true;
  }

  /** Takes over the store that the main thread has opened. */
  opened(serial: number, store: OpenedDisk): void {
    if (serial === this.#serial) this.#service!.store.opened(store);
    else if ("fd" in store) closeQuietly(store.fd);
  }

  /** Continues a change of the layer. It must not be called from within the volume. */
  turn(): void {
    if (this.#writes[(this.#serial + 1) % 2]! > 0) return;
    const { store: path } = this.#init;
    if (this.#isOutdated) {
      if (this.#layer?.retire(path !== undefined) !== false) this.#replace();
    } else if (path !== undefined && this.#requested !== this.#serial) {
      this.#requested = this.#serial;
      this.#host.post({ type: "storeWanted", path, serial: this.#serial });
    }
  }

  /** Counts an operation that changes data, and returns the tag to give to the disk. */
  track(tag: number): number {
    const parity = this.#serial % 2;
    this.#writes[parity]!++;
    return tag + PERIOD * (parity + 1);
  }

  /** Completes any operation of the disk. */
  done(tag: number, errno: number): void {
    if (tag < PERIOD) return this.volume.done(tag, errno);
    const parity = tag < 2 * PERIOD ? 0 : 1;
    this.#writes[parity]!--;
    if (parity === this.#serial % 2) this.volume.done(tag % PERIOD, errno);
    else this.#bare.done(tag % TAG_LIMIT, errno);
  }

  /** Delivers a command. One for the layer may arrive just after the layer was removed. */
  handleCommand(command: ReplicaCommand): void {
    if (command.type !== "snapshot" || this.#layer !== null) this.volume.handleCommand(command);
    else this.#host.plane.sendToCluster({ type: "operated", id: command.id, error: NO_STORE });
  }

  /** Delivers a message of the peer, which may not know yet that the layer was removed. */
  control(peer: number, message: ControlMessage): void {
    if (message.type === "STORE") this.#peerStore = message;
    const asks = message.type === "CUT" || message.type === "SNAPSHOT" ||
      message.type === "ROLLBACK";
    if (!asks || this.#layer !== null) return this.volume.control(peer, message);
    const answer = { type: "SNAPSHOTTED", id: message.id, problem: NO_STORE } as const;
    this.#host.links.sendControl(peer, answer);
  }

  /** The connection to the peer has ended or has been replaced. */
  forgetPeer(): void {
    this.#peerStore = null;
  }

  /** Closes the store and its exports. */
  close(): void {
    this.#service?.close();
  }

  #replace(): void {
    this.close();
    // The kernel closes the old socket later, and until then its path counts as being in use.
    tryRemove(snapshotSocket(this.#init.runtime, this.#init.volume));
    this.#isOutdated = false;
    const formerPath = this.#path;
    this.#build((io) => {
      this.#bare.rewire!(io);
      return this.#bare;
    });
    this.#layer?.inserted(this.#path !== formerPath);
    if (this.#peerStore !== null) this.#layer?.control(0, this.#peerStore);
  }

  #build(open: (io: VolumeIo) => Volume): void {
    const [init, { plane, links, data }] = [this.#init, this.#host];
    this.#serial++;
    this.#path = init.store;
    this.#service = init.store === undefined
      ? null
      : new SnapshotService(init, plane, new StoreFile(init, plane, links, data));
    this.#layer = this.#service?.around({ ...this.#volumeInit, timeout: init.timeout }, open) ??
      null;
    this.volume = this.#layer ?? open(plane);
  }
}
