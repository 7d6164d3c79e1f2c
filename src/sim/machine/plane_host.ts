/** The interface that a simulated data plane needs: its machine, its peer and its observers. */
import type { RelayRequest } from "../../attachment/backlog.ts";
import type { VolumeConfig } from "../../config/types.ts";
import type { StoreIo } from "../../snapshot/types.ts";
import type { VolumeInit, VolumeIo, VolumeMessage, VolumeReport } from "../../volume/types.ts";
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

/** Receives notifications about replicas. */
export interface ReplicaObserver {
  /** Called when a replica receives the command to become Primary. */
  promoting(replica: OpenReplica): void;
  /** Called when a replica has become Primary. */
  promoted(replica: OpenReplica, epoch: number): void;
  /**
   * The volume submits these values to its disk, from block `first` on. A store may hold a write back
   * until the role has changed, so the {@linkcode SnapshotObserver} calls this if there is a store.
   */
  writes(replica: OpenReplica, first: number, values: Int32Array): void;
  /**
   * Called when a disk operation has failed. `flushes` means that it should have flushed the cache.
   */
  diskFailed(replica: OpenReplica, flushes: boolean): void;
  /** Called when the state of the replica on `node` changes. */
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
  /** Opens the volume and wraps it in the snapshot layer. */
  open(replica: StoringReplica, opening: Opening): Volume;
}

/** Observes how a volume treats damaged blocks. */
export interface IntegrityObserver {
  /** Calls `open` with a view of `io`. `buffer` returns the values in a buffer. */
  open(
    replica: OpenReplica,
    io: VolumeIo,
    buffer: (handle: number) => Int32Array,
    open: (io: VolumeIo) => Volume,
  ): Volume;
}

/** A data plane that accepts connections. */
export interface Listener extends EndHolder {
  /** Accepts a connection. It is called on the data plane's thread. */
  accept(end: End): void;
}

/** The admission of a shared volume, as a relay sees it. */
export interface RelayListener extends Listener {
  /** See `RelayIo.readLocally`. It is called on the relay's thread. */
  readLocally(request: RelayRequest, epoch: number, values: Int32Array): boolean;
}

/** The parts of the simulated world that a data plane uses. */
export interface PlaneWorld extends StreamWorld {
  readonly replicas: ReplicaObserver;
  machine(name: string): Endpoint;
  /** Returns the data plane of a volume on a node, or null if the volume is not open there. */
  planeOf(
    node: string,
    volume: string,
  ): Listener & { readonly attachments: RelayListener | undefined } | null;
  readonly sharing: SharingObserver;
  readonly snapshots: SnapshotObserver;
  readonly integrity: IntegrityObserver;
}

/** What a simulated client needs to know about a machine to interpret its replies. */
export interface Server {
  /** Whether the clock is stopped, or was stopped less than a lease period ago. */
  readonly stale: boolean;
}

/** The part of a machine that a data plane and its clients use. */
export interface PlaneHost extends Host, Endpoint, Server {
  readonly world: PlaneWorld;
  readonly bootId: string;
  readonly worker: { readonly heldUntil: number };
  /** Runs an action on the volume's thread. */
  onWorker(action: () => void): void;
}

/** The interface through which the volume's thread communicates with the main thread. */
export interface MainThread {
  readonly agent: Core;
  readonly config: VolumeConfig;
  /** Models the shared memory through which the main thread publishes the lease. */
  readonly leaseCell: { readonly epoch: number; readonly until: number };
  /** Runs an action on the main thread after the delay of a message. */
  post(action: () => void): void;
  /** Handles a request or a command result from the volume. It must be called through `post`. */
  asked(ask: VolumeMessage): void;
  /** Called when the volume's state changes. */
  reported(report: VolumeReport): void;
}
