/** The interface that a simulated data plane needs: its machine, its peer and its observers. */
import type { VolumeConfig } from "../../config/types.ts";
import type { StoreIo } from "../../snapshot/types.ts";
import type { VolumeAsk, VolumeInit, VolumeIo, VolumeReport } from "../../volume/types.ts";
import type { Volume } from "../../volume/volume.ts";
import type { Disk } from "../hardware/disk.ts";
import type { Endpoint } from "../hardware/network.ts";
import type { End, EndHolder, StreamWorld } from "../hardware/stream.ts";
import type { Core, Host } from "./host.ts";
import type { SharingObserver } from "./mount.ts";

/** A replica that a data plane has open. */
export interface OpenReplica {
  readonly machine: Host;
  readonly volume: string;
  readonly disk: Disk;
}

/** Who is told what happens to replicas. */
export interface ReplicaObserver {
  /** It is ordered to become Primary. */
  promoting(replica: OpenReplica): void;
  /** It became Primary. */
  promoted(replica: OpenReplica, epoch: number): void;
  /**
   * The volume submits these values to its disk, from block `first` on. A store may hold a write back
   * until the role has changed, so the {@linkcode SnapshotObserver} calls this if there is a store.
   */
  writes(replica: OpenReplica, first: number, values: Int32Array): void;
  /** An operation of its disk failed; `flushes`: one that was to make the cache stable. */
  diskFailed(replica: OpenReplica, flushes: boolean): void;
  /** The state of the replica on this node changed. */
  reported(node: string, report: VolumeReport): void;
}

/** An open replica that has a snapshot store. */
export interface StoringReplica extends OpenReplica {
  /** Whether the volume has an operation in progress on its disk. */
  readonly awaitsDisk: boolean;
  /** Runs an action on the volume's thread. */
  turn(action: () => void): void;
}

/** The parts from which one run of an agent assembles a volume with snapshots. */
export interface Opening {
  readonly io: VolumeIo;
  readonly init: VolumeInit;
  /** Null if this agent runs without the store. */
  readonly store: StoreIo | null;
  /** Opens the volume itself. */
  open(io: VolumeIo): Volume;
  /** The present content of the disk. Blocks of zeroes may be omitted. */
  blocks(): Iterable<[block: number, value: number]>;
  /** The values in a buffer. */
  buffer(handle: number): ArrayLike<number>;
}

/** Observes the snapshot layer from both sides, and therefore assembles it. */
export interface SnapshotObserver {
  /** Returns the volume inside its layer. */
  open(replica: StoringReplica, opening: Opening): Volume;
}

/** The data plane that is dialed. */
export interface Listener extends EndHolder {
  /** A connection comes in, on its thread. */
  accept(end: End): void;
}

/** What a data plane needs of its world. */
export interface PlaneWorld extends StreamWorld {
  readonly replicas: ReplicaObserver;
  /** The machine of this name. */
  machine(name: string): Endpoint;
  /** Who has a volume open on a node; null: nobody. */
  planeOf(
    node: string,
    volume: string,
  ): Listener & { readonly attachments: Listener | undefined } | null;
  readonly sharing: SharingObserver;
  readonly snapshots: SnapshotObserver;
}

/** The machine of an export, to a client that chooses one and weighs its answers. */
export interface Server {
  /** Whether its clock stands still, or did a short while ago. */
  readonly stale: boolean;
}

/** What a data plane needs of its machine, and shows of it to clients. */
export interface PlaneHost extends Host, Endpoint, Server {
  readonly world: PlaneWorld;
  readonly bootId: string;
  readonly worker: { readonly heldUntil: number };
  /** Something happens to the volume's thread. */
  onWorker(action: () => void): void;
}

/** The main thread, as the volume's thread knows it. */
export interface MainThread {
  readonly agent: Core;
  readonly config: VolumeConfig;
  /** Shared memory: written there, read here. */
  readonly leaseCell: { readonly epoch: number; readonly until: number };
  /** Has something done there, as a message does. */
  post(action: () => void): void;
  /** The volume asks, or answers an order. To be posted. */
  asked(ask: VolumeAsk): void;
  /** The volume's state changed. */
  reported(report: VolumeReport): void;
}
